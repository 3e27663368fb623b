"""The brokers that carry streams: one interface, and one module for each broker."""
