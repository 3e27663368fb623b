"""Describes a connection failure with the OpenSSL or operating system message, which contains no peer data."""

import errno
import os
import socket
import ssl
from typing import Final

CHAIN_MAX: Final = 10
_UNVERIFIED: Final = "certificate verification failed"
_EXHAUSTED: Final = frozenset(map(os.strerror, (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)))


def network_cause(error: BaseException | None) -> str | None:
    """The TLS or socket error behind `error`, safe to log; None when there is none."""
    for _ in range(CHAIN_MAX):
        match error:
            case None:
                break
            case OSError(__cause__=OSError() as cause):
                error = cause  # a library's wrapper keeps the number, but not the kind
            case ssl.SSLCertVerificationError():
                return f"{_UNVERIFIED}: {getattr(error, 'verify_message', 'no reason given')}"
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


def unreachable_label(error: BaseException | None) -> str:
    """The label of a failure to connect, for `seapost.model.causes`."""
    return "unreachable-certificate" if (network_cause(error) or "").startswith(_UNVERIFIED) else "unreachable"


def is_exhaustion(error: BaseException | None) -> bool:
    """Whether this process has run out of sockets or memory."""
    return network_cause(error) in _EXHAUSTED
