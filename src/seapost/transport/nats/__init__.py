"""The NATS JetStream transport. All modules but `settings`, `address` and `messages` need the `nats` extra."""
