"""The public HTTP API.

A request is one transaction in billing's database. The forwarder then passes runs to the other services.
"""
