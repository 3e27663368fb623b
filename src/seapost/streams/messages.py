"""The messages of a stream: signed CloudEvents in binary mode, whose bodies are envelopes or manifests.

A signature covers the stream's name, the kind of message and the body. It does not expire, because a subscriber may
read a message years later. Intake reads only one other header, which says for whom an event was republished. It needs
no signature, because changing it can do no more than losing or repeating the message.
"""

import json
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterable
from hashlib import sha256
from typing import Annotated, Final, Self
from uuid import UUID, uuid4

import orjson
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from seapost.contracts.envelope_reader import open_envelope
from seapost.contracts.identifiers import read_timestamp
from seapost.model.delivery import Claim
from seapost.model.errors import SeapostError
from seapost.store.streams import FetchedMessages
from seapost.transport.brokers.interface import CONTENT_TYPE, Message
from seapost.transport.token import key_id

KIND: Final = "ce-seapostkind"
SIGNATURE: Final = "ce-seapostsignature"
FOR: Final = "ce-seapostfor"
EVERYONE: Final = "*"
MANIFEST_TYPE: Final = "seapost.manifest"

_COMMON: Final = {"ce-specversion": "1.0", CONTENT_TYPE: "application/json"}
_Id = Annotated[str, Field(pattern=r"^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")]
_Word = Annotated[str, Field(pattern=r"^[!-~]{1,200}$")]

Entry = tuple[str, str, str, str]
"""An event in a manifest: its ID, type, schema version and a hash of its key."""


class _Branch(BaseModel):
    model_config = ConfigDict(strict=True)

    at: str
    after: str | None = None


class _Manifest(BaseModel):
    """What SQL may assume of a manifest. A heartbeat lacks the last four fields."""

    model_config = ConfigDict(strict=True)

    chain: _Id
    previous: _Id | None
    previous_at: str | None = Field(alias="previousAt")
    producers: list[str] | None = None
    branch: _Branch | None = None
    sent_at: str | None = Field(default=None, alias="sentAt")
    upstream: list[Annotated[list[_Word], Field(min_length=1)]] = []
    id: _Id | None = None
    at: str | None = None
    ordered: bool | None = None
    events: list[tuple[_Id, _Word, _Word, _Word]] | None = Field(default=None, max_length=1_000)

    @model_validator(mode="after")
    def _is_whole(self) -> Self:
        for group in ((self.previous, self.previous_at), (self.id, self.at, self.ordered, self.events)):
            if len({one is None for one in group}) > 1:
                raise ValueError("a field is missing")
        branch = (self.branch.at, self.branch.after) if self.branch else ()
        for moment in (self.previous_at, self.at, self.sent_at, *branch):
            if moment is not None:
                read_timestamp(moment)
        return self


class MessageWriter:
    """Builds and signs the messages of one stream."""

    def __init__(self, stream: str, key: Ed25519PrivateKey) -> None:
        self._stream, self._key, self._key_id = stream, key, key_id(key.public_key())

    def event(self, claim: Claim, subscriber: str | None = None) -> tuple[Message, Entry]:
        """The message of a claim, and its entry for a manifest. A republished one names a subscriber, or `EVERYONE`."""
        event, member = orjson.loads(claim.envelope), claim.member
        aggregate, event_id = event["aggregate"], str(claim.fence.event_id)
        key = f"{aggregate['kind']}/{aggregate['id']}"
        headers = {
            "ce-source": f"/{event['producer']}",
            "ce-type": member.event_type,
            "ce-subject": key,
            "ce-time": event["occurredAt"],
            "ce-schemaversion": member.schema_version,
            "ce-revision": str(aggregate["revision"]),
            "ce-tenantid": event["tenant"]["tenantId"],
        }
        if traceparent := event["correlation"].get("traceparent"):
            headers["ce-traceparent"] = traceparent
        if subscriber:
            headers[FOR] = subscriber
        entry = (event_id, member.event_type, member.schema_version, sha256(key.encode()).hexdigest()[:16])
        return self._signed("event", event_id, key, claim.envelope, headers), entry

    def manifest(self, body: str) -> Message:
        """The message of a manifest or heartbeat. They share a key, so that they stay in order."""
        headers = {"ce-source": f"/seapost/{self._stream}", "ce-type": MANIFEST_TYPE}
        return self._signed("manifest", str(uuid4()), MANIFEST_TYPE, body.encode(), headers)

    def _signed(self, kind: str, message_id: str, key: str, body: bytes, headers: dict[str, str]) -> Message:
        signature = urlsafe_b64encode(self._key.sign(_covered(self._stream, kind, body))).decode()
        return Message(
            message_id, key, body, _COMMON | headers | {KIND: kind, SIGNATURE: f"{self._key_id}.{signature}"}
        )


class Reader:
    """Verifies and sorts the messages of one stream. No message makes it raise."""

    def __init__(self, stream: str, keys: Iterable[Ed25519PublicKey], subscriber: str) -> None:
        self._addressees = {None, EVERYONE, subscriber}
        self._stream, self._keys = stream, {key_id(key): key for key in keys}

    def read(self, messages: Iterable[Message]) -> FetchedMessages:
        """Sort messages into events, manifests and rejections. Drop what was republished for another subscriber."""
        batch = FetchedMessages()
        for message in messages:
            if message.headers.get(FOR) in self._addressees and (reason := self._add(batch, message)):
                batch.rejected.append((message.body, reason, json.dumps(message.all_headers())))
        return batch

    def _add(self, batch: FetchedMessages, message: Message) -> str | None:
        kind, body = message.headers.get(KIND, ""), message.body
        name, _, signature = message.headers.get(SIGNATURE, "").partition(".")
        try:
            self._keys[name].verify(urlsafe_b64decode(signature), _covered(self._stream, kind, body))
        except KeyError, ValueError, InvalidSignature:
            return "signature"
        try:
            if kind == "event":
                opened = open_envelope(body)
                batch.event_ids.append(UUID(opened.event_id))
                batch.kinds.append(f"{opened.event_type} {opened.event_schema_version}")
                batch.envelopes.append(body)
                if message.headers.get(FOR) == EVERYONE:
                    batch.offered.append(batch.event_ids[-1])
            elif kind == "manifest" and b"\\u" not in body:  # an unknown field could hold what jsonb refuses
                _Manifest.model_validate_json(body)
                batch.manifests.append(body)
            else:
                return "unreadable"
        except SeapostError, ValidationError:
            return "unreadable"
        return None


def _covered(stream: str, kind: str, body: bytes) -> bytes:
    if not kind.isalpha():  # a line break would move the start of the body
        raise ValueError(kind)
    return f"seapost.stream.v1\n{stream}\n{kind}\n".encode() + body
