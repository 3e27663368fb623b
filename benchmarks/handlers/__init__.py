"""Handlers that write, contend, wait and fail: Seapost's worker at default settings beside another queue's."""
