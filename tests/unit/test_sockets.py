"""Every listener takes an IPv6 address, and its URL leads to it."""

import socket

import httpx
import pytest

from seapost.model.errors import InvalidSetting
from seapost.runtime.serving.monitor import monitoring
from seapost.runtime.serving.sockets import base_url, listen, url_of
from tests.kit.ipv6 import needs_ipv6


@needs_ipv6
@pytest.mark.parametrize("host", ["::1", "[::1]"])
def test_the_monitor_answers_on_ipv6(host):
    """With or without the brackets of a URL."""
    with monitoring(host, 0, list) as port:
        assert base_url(host, port) == f"http://[::1]:{port}"
        assert httpx.get(f"http://[::1]:{port}/livez", trust_env=False).status_code == 200


@needs_ipv6
@pytest.mark.parametrize(("addresses", "expected"), [(["::1"], "[::1]"), (["::1", "127.0.0.1"], "127.0.0.1")])
def test_a_name_uses_ipv6_only_if_it_has_no_ipv4_address(monkeypatch, addresses, expected):
    """`localhost` often has both, and clients have always found it on IPv4."""
    found = [one for address in addresses for one in socket.getaddrinfo(address, 0, type=socket.SOCK_STREAM)]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
    with listen("service.invalid") as listener:
        assert url_of(listener) == f"http://{expected}:{listener.getsockname()[1]}"


def test_a_malformed_host_is_named():
    """The resolver raises UnicodeError for an empty label."""
    with pytest.raises(InvalidSetting, match=r"--port: cannot listen on a\.\.b:0: the host is neither"):
        listen("a..b", setting="--port")
