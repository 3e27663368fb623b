"""The signed messages of one exchange between a dispatcher and a consumer (BRK-02).

request (through the stream) → offer → start → results. Each side has a fresh subject for each exchange, and a token
binds both subjects and the body, so a recorded message is useless in any other exchange.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from hashlib import sha256
from typing import Final

from seapost.model.errors import InvalidToken
from seapost.transport.token import Bindings, TokenSigner, TokenVerifier

TOKEN_HEADER: Final = "Seapost-Token"  # noqa: S105 - a header name
SCOPE: Final = "seapost.nats.v1"
BODY_BYTES_MAX: Final = 64 * 2**20
READ_PREFIX: Final = b"read "
"""Starts a request that reads a receipt."""
PROGRESS_SUFFIX: Final = "-progress"
LAST_PREFIX: Final = b"last "
"""Starts a line before the body of `START`, with the value of the HTTP header `seapost-last-attempts`."""
LIMIT_FLAG: Final = "-limit"
"""In the last token of a dispatcher's subject: the destination has `tenant_concurrency`."""
TEXT_BYTES_MAX: Final = 16_000


class MessageKind(StrEnum):
    """The step that a message represents."""

    REQUEST = "request"
    """A batch. The body is empty if it does not fit into one message; `START` then carries it."""
    OFFER = "offer"
    """A consumer has pulled the request."""
    START = "start"
    """The dispatcher is still waiting, and gives this consumer `timeout_ms` to answer."""
    PROGRESS = "progress"
    """A report about a slow batch, in one part. Only a dispatcher whose subject ends in `PROGRESS_SUFFIX` gets any."""
    RESULTS = "results"
    FAILED = "failed"
    """The consumer could not produce results."""
    WITHDRAWN = "withdrawn"
    """The sender has abandoned the exchange."""


@dataclass(frozen=True, slots=True)
class NatsMessage:
    """A message or one part of it. `remaining` counts the bytes in the parts after this one."""

    kind: MessageKind
    subject: str
    sender: str
    body: bytes = b""
    timeout_ms: int = 0
    offset: int = 0
    remaining: int = 0

    def parts(self, bytes_max: int) -> Iterator[NatsMessage]:
        """Split the body. An empty message has one part."""
        for offset in range(0, len(self.body) or 1, bytes_max):
            body = self.body[offset : offset + bytes_max]
            yield replace(self, body=body, offset=offset, remaining=len(self.body) - offset - len(body))

    def bindings(self) -> Bindings:
        """What the token covers besides the kind."""
        return {
            "subject": self.subject,
            "sender": self.sender,
            "sha256": sha256(self.body).hexdigest(),
            "timeoutMs": self.timeout_ms,
            "offset": self.offset,
            "remaining": self.remaining,
        }


@dataclass(frozen=True, slots=True)
class Keys:
    """Signs this side's messages for one destination, and verifies the other side's."""

    destination: str
    signer: TokenSigner
    verifier: TokenVerifier

    def sign(self, message: NatsMessage) -> dict[str, str]:
        """The headers to publish with the message's body."""
        token = self.signer.mint(
            audience=self.destination, scope=SCOPE, purpose=message.kind.value, bindings=message.bindings()
        )
        return {TOKEN_HEADER: token}

    def verify(self, subject: str, body: bytes, headers: dict[str, str] | None) -> NatsMessage:
        """The message that arrived on `subject`; raises `InvalidToken` unless the other side signed exactly that."""
        token = (headers or {}).get(TOKEN_HEADER)
        if not token or not token.isascii():
            raise InvalidToken("The workload token is missing")
        claims = self.verifier.verify(token)
        try:
            numbers = [int(claims.bindings[name]) for name in ("timeoutMs", "offset", "remaining")]
            message = NatsMessage(MessageKind(claims.purpose), subject, str(claims.bindings["sender"]), body, *numbers)
        except KeyError, ValueError:
            raise InvalidToken("The workload token is not for a NATS message") from None
        claims.require(audience=self.destination, scope=SCOPE, purpose=claims.purpose, bindings=message.bindings())
        return message
