"""Database maintenance: legacy outbox import, archives and retention."""
