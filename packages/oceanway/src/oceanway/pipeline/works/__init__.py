"""The worker loop that leases and runs work items."""
