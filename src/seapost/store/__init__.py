"""Python wrappers for Seapost's SQL functions and views."""
