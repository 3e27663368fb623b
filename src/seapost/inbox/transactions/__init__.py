"""The transaction around a handler, and the guards that keep its writes and its receipt together."""
