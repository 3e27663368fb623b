"""Logging, metrics and tracing, with a catalog of log event and metric names."""
