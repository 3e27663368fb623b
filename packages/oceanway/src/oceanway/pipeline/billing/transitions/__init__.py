"""Records and events for settlement changes after finalization."""
