"""An origin rule that cannot give a verdict admits no origin."""

import pytest

from orbit.server.ws.handshake import PROTOCOL, check_request


def test_a_rule_whose_body_never_runs_is_refused():
    """The object that such a function returns is truthy."""

    def rule(_origin, _host):
        yield False

    scope = {"type": "websocket", "subprotocols": [PROTOCOL], "headers": [(b"origin", b"https://a.example")]}
    with pytest.raises(TypeError, match="synchronous function"):
        check_request(scope, rule)
