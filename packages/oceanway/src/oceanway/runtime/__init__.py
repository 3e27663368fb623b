"""Assembles the services, the API and their workers into processes."""
