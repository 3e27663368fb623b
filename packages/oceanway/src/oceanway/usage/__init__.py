"""Reads providers' usage into quantities of priced units, and estimates what to reserve."""
