"""Receives a request: validates its deliveries, and passes each to its handler."""
