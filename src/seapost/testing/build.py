"""Events and envelopes for tests, with made-up values where the test does not care."""

import enum
import types
from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any, Final, Literal, Union, cast, get_args, get_origin
from uuid import UUID

from pydantic import BaseModel

from seapost.contracts.envelope import SINGLE_TENANT, Correlation, Tenant, build_envelope, new_event_id
from seapost.contracts.envelope_reader import read_envelope
from seapost.contracts.events import Event
from seapost.inbox.handlers.metadata import Received
from seapost.model.errors import ContractError
from seapost.outbox.append import Key, key_text, tenant_of

MOMENT: Final = datetime(2026, 1, 31, 12, 0, tzinfo=UTC)


def build[EventT: BaseModel](event: type[EventT], **fields: object) -> EventT:
    """Build an event from the given fields, generating values for the rest.

    Generated values are deterministic, except for UUIDs.

    Raises:
        ContractError: no valid value can be generated for a field; pass it explicitly.
    """
    missing = {
        name: _example(event, name, info.annotation)
        for name, info in event.model_fields.items()
        if name not in fields and info.is_required()
    }
    return event.model_validate({**missing, **fields})


def received(
    event: Event,
    *,
    key: Key = "key-1",
    revision: int = 1,
    attempt_number: int = 1,
    is_last_attempt: bool = False,
    tenant: Tenant | str = SINGLE_TENANT,
    correlation: Correlation | None = None,
    event_id: UUID | None = None,
) -> Received:
    """Build the `Received` argument for calling a handler directly."""
    prepared = build_envelope(
        event, key=key_text(key), revision=revision, tenant=tenant_of(tenant), correlation=correlation,
        producer=event.event_producer or "testing", occurred_at=MOMENT, event_id=event_id or new_event_id(),
    )  # fmt: skip
    return Received.of(read_envelope(prepared.envelope), attempt_number, is_last_attempt=is_last_attempt)


_SCALARS: Final[Mapping[Any, object]] = {
    int: 1,
    float: 1.0,
    bool: True,
    Decimal: Decimal(1),
    datetime: MOMENT,
    date: MOMENT.date(),
}


def _example(owner: type[BaseModel], name: str, annotation: Any) -> object:  # noqa: ANN401 - any annotation
    origin, arguments = cast("object", get_origin(annotation)), get_args(annotation)
    if annotation is str:
        return f"{name}-1"
    if annotation is UUID:
        return new_event_id()
    if annotation in _SCALARS:
        return _SCALARS[annotation]
    if origin is Literal:
        return arguments[0]
    if origin is Union or origin is types.UnionType:
        return None if type(None) in arguments else _example(owner, name, arguments[0])
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return build(annotation)
    if isinstance(annotation, type) and issubclass(annotation, enum.Enum):
        return next(iter(annotation))
    kind = cast("object", annotation if origin is None else origin)
    if isinstance(kind, type) and issubclass(kind, tuple):
        return ()
    if isinstance(kind, type) and issubclass(kind, Sequence | Mapping):
        return [] if issubclass(kind, Sequence) else {}
    message = f"Cannot generate a value for {owner.__name__}.{name}; pass it as a keyword argument"
    raise ContractError(message, pointer=f"/{name}", rule="no_example")
