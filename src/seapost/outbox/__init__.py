"""The producer side: appends events in the caller's transaction and manages routes."""
