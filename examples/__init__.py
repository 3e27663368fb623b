"""Runnable Seapost examples, one per directory, each with a README."""
