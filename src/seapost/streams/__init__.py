"""Streams: publishing to a broker, intake into a subscriber's outbox, and the repair of losses. Nothing is public."""
