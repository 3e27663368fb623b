"""Finalization: posting the bill for a reservation exactly once."""
