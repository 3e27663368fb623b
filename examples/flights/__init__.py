"""Delivers the 2013 New York flights to two consumers under fault injection."""
