"""Handlers that write, contend, wait and fail: `seapost dispatch` at default settings beside PgQueuer."""
