"""Reads over HTTP, with one POST per batch on persistent connections. Only a complete 200 response is accepted."""

import json
import ssl
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus
from types import MappingProxyType
from typing import Final, Self

import httpx2

from oceanway.contracts.base import Contract
from oceanway.contracts.pools import PerProcess
from oceanway.contracts.reads import ReadOperation
from oceanway.pipeline.reads.call import ITEMS_MAX, MEDIA_TYPE, PATH, RESPONSE_BYTES_MAX, encode_request
from oceanway.pipeline.reads.client import answers_of, parts_of
from oceanway.pipeline.reads.errors import ITEM_STATUSES, OwnerUnreadable, ReadRefused
from seapost.errors import InvalidSetting
from seapost.internal import network_cause
from seapost.transport import TokenSigner

REASON_CHARACTERS_MAX: Final = 300
PROBLEM_BYTES_MAX: Final = 65_536
_REFUSALS: Final = range(400, 500)
_PASSING: Final = frozenset({HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS})


@dataclass(frozen=True, slots=True)
class ReadLimits:
    """The limits of a reader.

    Attributes:
        items_max: items per POST; larger batches are split.
        seconds_max: the timeout for connecting, and for each wait for the service.
        connections_max: concurrent connections, over all services.
    """

    items_max: int = 200
    seconds_max: float = 20.0
    connections_max: int = 8
    response_bytes_max: int = RESPONSE_BYTES_MAX

    def __post_init__(self) -> None:
        """Validate the limits."""
        if min(self.items_max, self.seconds_max, self.connections_max, self.response_bytes_max) <= 0:
            raise InvalidSetting("Reader limits must be greater than 0.")
        if self.items_max > ITEMS_MAX:
            raise InvalidSetting(f"A call must have at most {ITEMS_MAX} items.")


class HttpReader:
    """Reads from services over HTTP. As a context manager, it closes its connections on exit.

    Args:
        owners: the base URL of each service, such as `http://127.0.0.1:8701`.
        signer: the caller's identity.
    """

    def __init__(self, owners: Mapping[str, str], *, signer: TokenSigner, limits: ReadLimits | None = None) -> None:
        self._owners = MappingProxyType({owner: url.rstrip("/") for owner, url in owners.items()})
        self._signer = signer
        self._limits = limits or ReadLimits()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if any(url.lower().startswith("https:") for url in owners.values()):
            tls = httpx2.create_ssl_context()
        # The transport is used without a client, so redirects and proxies do not apply.
        most = self._limits.connections_max
        size = httpx2.Limits(max_connections=most, max_keepalive_connections=most)
        self._pools = PerProcess(lambda: httpx2.HTTPTransport(limits=size, verify=tls))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Close every connection."""
        self._pools.get().close()

    def call[A: Contract, R: Contract](self, operation: ReadOperation[A, R], arguments: Sequence[A]) -> list[R]:
        """See `Reader`."""
        base = self._owners.get(operation.audience)
        if base is None:
            raise InvalidSetting(f"No reader is configured for {operation.audience}.")
        url = f"{base}{PATH}/{operation.name}"
        answers: list[R] = []
        for part in parts_of(arguments, self._limits.items_max):
            body = encode_request(operation, part, self._signer)
            answers += answers_of(operation, self._post(operation, url, body), len(part))
        return answers

    def _post[A: Contract, R: Contract](self, operation: ReadOperation[A, R], url: str, body: bytes) -> bytes:
        owner, name = operation.audience, operation.name
        request = httpx2.Request(
            "POST",
            url,
            content=body,
            headers={"content-type": MEDIA_TYPE, "accept-encoding": "identity"},
            extensions={"timeout": httpx2.Timeout(self._limits.seconds_max).as_dict()},
        )
        try:
            with closing(self._pools.get().handle_request(request)) as response:
                status = response.status_code
                bytes_max = self._limits.response_bytes_max if status == HTTPStatus.OK else PROBLEM_BYTES_MAX
                content = bytearray()
                for piece in response.iter_raw():
                    content += piece
                    if len(content) > bytes_max:
                        raise OwnerUnreadable(owner, name, "its response is too large", is_outage=False)
        except (httpx2.HTTPError, httpx2.StreamError, OSError) as error:
            cause = network_cause(error)
            raise OwnerUnreadable(owner, name, f"{type(error).__name__}{f', {cause}' if cause else ''}") from None
        if status == HTTPStatus.OK:
            return bytes(content)
        reason = f"status {status}{_reason(bytes(content))}"
        failure = ReadRefused if status in _REFUSALS and status not in _PASSING else OwnerUnreadable
        raise failure(owner, name, reason, is_outage=status not in ITEM_STATUSES)


def _reason(content: bytes) -> str:
    """The reason in a problem document, as one printable line for logs."""
    try:
        detail = json.loads(content).get("detail", "")
    except ValueError, AttributeError, RecursionError:
        return ""
    text = "".join(one for one in str(detail)[:REASON_CHARACTERS_MAX] if one.isprintable())
    return f", {text}" if text else ""
