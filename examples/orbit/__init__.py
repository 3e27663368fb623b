"""Orbit SDK examples: a result inbox, a worker and subscription management."""
