"""The operations service: runs, cases and timelines projected from events."""
