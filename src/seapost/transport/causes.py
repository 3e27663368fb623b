"""Describes a connection failure with the OpenSSL or operating system message, which contains no peer data."""

from __future__ import annotations

import os
import socket
import ssl
from typing import Final

CHAIN_MAX: Final = 10


def network_cause(error: BaseException | None) -> str | None:
    """The TLS or socket error behind `error`, safe to log; None when there is none."""
    for _ in range(CHAIN_MAX):
        match error:
            case None:
                break
            case ssl.SSLCertVerificationError():
                return f"certificate verification failed: {getattr(error, 'verify_message', 'no reason given')}"
            case ssl.SSLWantReadError() | ssl.SSLWantWriteError():
                break  # the ordinary wait for data, which a timeout interrupted
            case ssl.SSLError():
                return f"TLS failed: {getattr(error, 'reason', None) or type(error).__name__}"
            case socket.gaierror():
                return f"name resolution failed: {error.strerror}"
            case OSError(errno=int(number)):
                return os.strerror(number)
            case _:
                error = error.__cause__ or error.__context__
    return None
