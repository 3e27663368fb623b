"""Readers of the `usage` objects of model providers."""
