"""All exchanges; importing this package registers them."""

from packages.orbit.tests.conformance.exchanges import acknowledging, ending, greeting, handshakes, pulling, refusing

__all__ = ["acknowledging", "ending", "greeting", "handshakes", "pulling", "refusing"]
