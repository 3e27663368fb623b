"""Immutable value types and the exception hierarchy. Imports no other Seapost package."""
