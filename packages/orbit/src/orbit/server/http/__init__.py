"""HTTP routes, request validation and problem details (RFC 9457)."""
