"""Listening sockets and their URLs, for IPv4 and IPv6."""

import os
import socket
from typing import Final

from seapost.model.errors import InvalidSetting
from seapost.runtime.serving.open_files import SparingListener

BACKLOG: Final = 2048


def listen(host: str = "127.0.0.1", port: int = 0, *, setting: str = "port") -> socket.socket:
    """Open a listening socket; port 0 picks a free port. A name with addresses of both families uses IPv4.

    Raises:
        InvalidSetting: the address is unavailable. The message names `setting`.
    """
    refusal = f"{setting}: cannot listen on {_authority(host, port)}"
    try:
        found = socket.getaddrinfo(host.strip("[]") or "0.0.0.0", 0, type=socket.SOCK_STREAM)  # noqa: S104 - as in bind()
        family, *_, address = min(found, key=lambda one: one[0] != socket.AF_INET)
        listener = socket.create_server((address[0], port, *address[2:]), family=family, backlog=BACKLOG)
    except socket.gaierror, UnicodeError:
        raise InvalidSetting(f"{refusal}: the host is neither an IP address nor a known name") from None
    except OSError as error:
        raise InvalidSetting(f"{refusal}: {os.strerror(error.errno or 0)}") from error
    # asyncio sets this only on sockets that name their protocol. Without it a small response can wait 40 ms.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return SparingListener(listener.family, listener.type, listener.proto, listener.detach())


def url_of(listener: socket.socket) -> str:
    """The base URL of a listening socket."""
    return base_url(*listener.getsockname()[:2])


def base_url(host: str, port: int) -> str:
    """The HTTP URL of a host name or IP address, and a port."""
    return f"http://{_authority(host.replace('%', '%25'), port)}"


def _authority(host: str, port: int) -> str:
    return f"[{host.strip('[]')}]:{port}" if ":" in host else f"{host}:{port}"
