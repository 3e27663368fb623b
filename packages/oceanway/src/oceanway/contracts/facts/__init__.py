"""Immutable records stored by the services."""
