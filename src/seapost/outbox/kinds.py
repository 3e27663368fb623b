"""Refuses an inferred aggregate kind that may split one key in two, where only keys keep the order (KEY-09)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from seapost.model.errors import ContractError

if TYPE_CHECKING:
    from seapost.contracts.events import Event


def require_whole_keys(destination: str, events: Iterable[type[Event]], *, has_endpoints: bool) -> None:
    """Raise if an inferred kind is nested in another, is a whole type name, or is one of several behind a lookup."""
    by_length = sorted(events, key=lambda one: len(one.aggregate_kind))
    kinds = {one.aggregate_kind: one for one in by_length}
    for one in (one for one in reversed(by_length) if one.__event_infers_kind__):
        own, is_suspect = one.aggregate_kind, has_endpoints or "." not in one.event_type
        for kind, other in kinds.items():
            if kind != own and (is_suspect or own.startswith(f"{kind}.")):
                message = (
                    f"{destination} would not order {one.event_type} with {other.event_type}, because their keys are "
                    f"of the kinds {own} and {kind}. To order them together, give {one.__name__} "
                    f'aggregate="{kind}". To keep them apart, as its stored events are, give it aggregate="{own}".'
                )
                raise ContractError(message, rule="aggregate")
