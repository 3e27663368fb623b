"""Skips tests on machines without an IPv6 loopback address."""

import socket
from typing import Final

import pytest


def _has_loopback() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


needs_ipv6: Final = pytest.mark.skipif(not _has_loopback(), reason="no IPv6 loopback address")
