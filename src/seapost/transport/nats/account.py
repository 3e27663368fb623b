"""Reads the `max_payload` of a user's account, with a short connection of its own (BRK-07).

The server announces that limit in a second INFO after the login, which the client library reads and discards.
"""

import asyncio
import ssl
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final
from urllib.parse import urlsplit

import orjson

SERVER_SECONDS: Final = 2.0

_LOGIN: Final = {"user": "user", "password": "pass", "token": "auth_token"}


async def account_max_payload(options: Mapping[str, Any]) -> int | None:
    """Ask the first server that answers. `options` are the client's; None means that the server's limit applies."""
    *others, last = options["servers"]
    for server in others:
        with suppress(OSError, ValueError):
            async with asyncio.timeout(SERVER_SECONDS):
                return await _ask(server, options)
    return await _ask(last, options)


async def _ask(server: str, options: Mapping[str, Any]) -> int | None:
    url, context = urlsplit(server), options.get("tls")
    first_tls = context if options.get("tls_handshake_first") else None
    reader, writer = await asyncio.open_connection(url.hostname, url.port, ssl=first_tls)
    try:
        first = latest = orjson.loads((await reader.readline()).removeprefix(b"INFO "))
        if first_tls is None and (context or first.get("tls_required")):
            await writer.start_tls(context or ssl.create_default_context(), server_hostname=url.hostname)
        writer.write(b"CONNECT %b\r\n" % orjson.dumps(_login(options, first.get("nonce", ""))))
        for _ in range(2):  # the INFO follows the first PONG
            writer.write(b"PING\r\n")
            while not (line := await reader.readline()).startswith(b"PONG"):
                if line.startswith(b"INFO "):
                    latest = orjson.loads(line[5:])
                elif not line.startswith(b"PING"):
                    raise ConnectionResetError
    finally:
        writer.transport.abort()
    return latest["max_payload"] if 0 < latest.get("max_payload", 0) < first.get("max_payload", 0) else None


def _login(options: Mapping[str, Any], nonce: str) -> dict[str, object]:
    login: dict[str, object] = {"name": "seapost max_payload", "verbose": False, "protocol": 1}
    login |= {field: options[option] for option, field in _LOGIN.items() if option in options}
    if "user_jwt_cb" in options:
        login["jwt"] = options["user_jwt_cb"]().decode()
    if "nkeys_seed_str" in options:
        login["nkey"] = options["signature_cb"].public_key
    if "signature_cb" in options:
        login["sig"] = options["signature_cb"](nonce).decode()
    return login
