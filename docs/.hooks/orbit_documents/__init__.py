"""Generates Orbit's published schemas and protocol pages."""
