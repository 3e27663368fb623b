"""Programs on the real frameworks. Each returns what must become of its calls, in the order of their admission."""
