"""The declaration of a legacy outbox: its table, and the meaning of its columns.

```python
class OldOutbox(LegacyOutbox):
    name = "shop-outbox"
    table = "public.outbox"
    columns = {
        "event_type": "kind",
        "aggregate_id": "order_id",
        "revision": "version",
        "occurred_at": "created_at",
        "payload": "body",
        "published_at": "sent_at",
    }
    events = {"OrderPlaced": OrderPlaced}
    destinations = ("billing",)
```

Every value of a legacy row is read as text. Nothing is converted, rounded or refused before the row is validated, so
one bad row cannot stop a run (F66).
"""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember, derive
from seapost.contracts.envelope import SINGLE_TENANT, Tenant
from seapost.contracts.events import Event, EventRegistry
from seapost.contracts.identifiers import check_name
from seapost.model.errors import ContractError, InvalidSetting

BOOTSTRAP_VERSION: Final = "bootstrap-1"


@dataclass(frozen=True, slots=True)
class LegacyFields:
    """The mapped fields of a legacy row, as text. A null or unmapped field is None.

    Attributes:
        event_id: the legacy event ID. Defaults to the row's key.
        revision: the aggregate's revision, from 1 without gaps.
        published_at: when the legacy outbox published the event. Only projections then receive it.
        digest: the stored hexadecimal SHA-256 of the canonical envelope; see also `digest_algorithm`.
        definition_version: the row's delivery set version. The other `definition_` fields complete its identity.
    """

    event_type: str | None = None
    schema_version: str | None = None
    event_id: str | None = None
    aggregate_id: str | None = None
    revision: str | None = None
    occurred_at: str | None = None
    payload: str | None = None
    published_at: str | None = None
    tenant_kind: str | None = None
    tenant_id: str | None = None
    workspace_id: str | None = None
    project_id: str | None = None
    correlation_id: str | None = None
    causation_id: str | None = None
    operation_id: str | None = None
    digest: str | None = None
    digest_algorithm: str | None = None
    definition_version: str | None = None
    definition_schema_version: str | None = None
    definition_digest_algorithm: str | None = None
    definition_digest: str | None = None


FIELDS: Final = frozenset(field.name for field in dataclasses.fields(LegacyFields))


class LegacyOutbox:
    """Describes an existing outbox table. Subclass it and pass the class to `seapost bootstrap`.

    Attributes:
        name: the name of this import. Never change it: new event IDs are derived from it.
        table: a schema-qualified table or view.
        key: a unique column. Rows are imported in its order.
        columns: maps field names of `LegacyFields` to columns.
        events: maps legacy event types to event classes; use `(type, version)` keys if a column has the version. Rows
            of other types are quarantined as `schema_unsupported`.
        destinations: the only destinations that receive imported events. Each must be in the active delivery set.
        unrouted: event classes to import although they lack a route to `destinations`; others are refused.
        partial: `table` is meant to show only some rows of the tables behind it, so `--finish` accepts that and does
            not mean that they can be dropped.
        producer: the producer name for event classes that declare none.
        tenant: the tenant, if no column provides it.
        time_zone: the zone of timestamps stored without one, such as `Europe/Berlin`.
        delivery_set_version: the delivery set version for imported events. Each legacy outbox needs its own.
    """

    name: ClassVar[str]
    table: ClassVar[str]
    key: ClassVar[str] = "id"
    columns: ClassVar[Mapping[str, str]]
    events: ClassVar[Mapping[Any, type[Event]]]
    destinations: ClassVar[tuple[str, ...]]
    unrouted: ClassVar[tuple[type[Event], ...]] = ()
    partial: ClassVar[bool] = False
    producer: ClassVar[str] = "app"
    tenant: ClassVar[Tenant] = SINGLE_TENANT
    time_zone: ClassVar[str | None] = None
    delivery_set_version: ClassVar[str] = BOOTSTRAP_VERSION

    def __init__(self) -> None:
        """Validate the declaration.

        Raises:
            InvalidSetting: naming the attribute and its rule.
        """
        for attribute in ("name", "table", "columns", "events", "destinations"):
            if not hasattr(self, attribute):
                raise self._wrong(attribute, "must be set")
        try:
            check_name(self.name)
            check_name(self.producer)
        except ContractError as error:
            raise self._wrong("name or producer", error.message) from None
        unknown = self.columns.keys() - FIELDS
        if unknown:
            raise self._wrong("columns", f"unknown field {min(unknown)!r}; must be one of {', '.join(sorted(FIELDS))}")
        needed = {"event_type", "aggregate_id", "revision", "occurred_at", "payload"} - self.columns.keys()
        if needed and not self.converts:
            raise self._wrong("columns", f"must map {min(needed)} to a column, unless `convert` supplies it")
        if isinstance(self.destinations, str):
            raise self._wrong("destinations", "must be a tuple of names, such as ('billing',)")
        listed: object = getattr(self, "unrouted", None)
        if not isinstance(listed, tuple | list) or any(one not in self.events.values() for one in self.unrouted):
            raise self._wrong("unrouted", "must be a tuple of classes from `events`")
        if type(self.partial) is not bool:
            raise self._wrong("partial", "must be True or False")
        self.registry = EventRegistry(*self.events.values())
        self._zone = self._read_zone()

    @property
    def converts(self) -> bool:
        """Whether the subclass overrides `convert`."""
        return type(self).convert is not LegacyOutbox.convert

    @property
    def zone(self) -> ZoneInfo | None:
        """The time zone of timestamps stored without one."""
        return self._zone

    def convert(self, fields: LegacyFields, row: Mapping[str, str | None]) -> LegacyFields:
        """Override to transform a row; return the fields, modified with `dataclasses.replace`.

        It must be deterministic. Raise `ValueError` to quarantine the row; the message is stored as the reason, so it
        must not contain secrets. Any other exception aborts the import.

        Args:
            fields: the values mapped by `columns`.
            row: all columns of the legacy row.
        """
        _ = row
        return fields

    def event_of(self, fields: LegacyFields) -> type[Event] | None:
        """Return the event class of a row, or None if its type is not in `events`."""
        return self.events.get((fields.event_type, fields.schema_version)) or self.events.get(fields.event_type)

    def definition(
        self, active: DeliverySetDefinition | None, pairs: frozenset[tuple[str, str]]
    ) -> DeliverySetDefinition:
        """Build the delivery set for the imported event types and `destinations` (AMB-40, SET-40).

        Raises:
            InvalidSetting: a destination is not in the active delivery set, or an event type lacks a route.
        """
        members: tuple[DeliverySetMember, ...] = () if active is None else tuple(active.members)
        unknown = {*self.destinations} - {member.destination for member in members}
        if unknown:
            raise self._wrong("destinations", f"{min(unknown)} is not in the active delivery set")
        kept = [m for m in members if m.destination in self.destinations and m.event_key() in pairs]
        for pair in sorted(pairs):
            reached = {one.destination for one in kept if one.mandatory and one.event_key() == pair}
            missing = [name for name in self.destinations if name not in reached]
            required = [name for name in missing if self.must_reach(active, pair, name if reached else None)]
            if required:
                raise self._wrong(
                    "events",
                    f"rows of {pair[0]} would not be delivered, because it has no mandatory route to "
                    f"{' or '.join(required)}; route that version and run `seapost routes apply`, convert the rows "
                    "to a routed version, or list the class in `unrouted`",
                )
        return derive(self.delivery_set_version, kept, events=pairs, receipts=None)

    def must_reach(self, active: DeliverySetDefinition | None, pair: tuple[str, str], destination: str | None) -> bool:
        """Whether these events must reach a destination, as it takes a version of their type; None means any."""
        if any((one.event_type, one.event_schema_version) == pair for one in self.unrouted):
            return False
        name = pair[0].partition("@")[0]
        return destination is None or any(
            one.mandatory and one.destination == destination and one.event_type.partition("@")[0] == name
            for one in (active.members if active else ())
        )

    def _read_zone(self) -> ZoneInfo | None:
        try:
            return None if self.time_zone is None else ZoneInfo(self.time_zone)
        except ZoneInfoNotFoundError, ValueError:
            raise self._wrong("time_zone", f"must be an IANA time zone, not {self.time_zone!r}") from None

    def _wrong(self, attribute: str, why: str) -> InvalidSetting:
        return InvalidSetting(f"{type(self).__name__}.{attribute}: {why}.")
