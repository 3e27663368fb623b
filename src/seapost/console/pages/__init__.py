"""The views of an outbox. Each receives the visit and an operator client that acts in the name of its user."""
