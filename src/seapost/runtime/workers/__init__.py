"""Assembles workers from the settings: their pools, inboxes, transports and background loops."""
