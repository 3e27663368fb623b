"""Run and operate Seapost from Python."""
