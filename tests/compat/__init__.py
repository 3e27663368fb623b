"""Compatibility with release 0.1.0: its public surface and the data that it stored."""
