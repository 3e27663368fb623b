"""Keeps routes from moving to a version of a projection that its readers do not see; only a cutover does that.

The release that brings a new version usually also names it in its routes, and is deployed before the cutover. So a
deployment step keeps the routes that are active, and only an explicit `routes apply` is refused.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from seapost.contracts.delivery_set import DeliverySetMember, projection_versions
from seapost.model.errors import ContractError
from seapost.store import projection_routes

if TYPE_CHECKING:
    from seapost.store.delivery_set import Connection

Readers = Callable[[Collection[str]], Awaitable[Mapping[str, str]]]
"""The version that readers see of these projections, for those that another database is known to hold."""

_CUTOVER = "`seapost projection cutover APP`"


@dataclass(frozen=True, slots=True)
class Verdict:
    """What becomes of an application's routes.

    Attributes:
        members: the routes to apply.
        notes: what to tell the operator.
        refusal: why they must not be activated.
    """

    members: Sequence[DeliverySetMember]
    notes: list[str] = field(default_factory=list[str])
    refusal: str | None = None

    def require_seen(self) -> None:
        """Raise the refusal."""
        if self.refusal is not None:
            raise ContractError(self.refusal, rule="version_not_read")


async def judge(
    connection: Connection,
    declared: Sequence[DeliverySetMember],
    active: Sequence[DeliverySetMember],
    *,
    readers: Readers | None = None,
    keep: bool = False,
) -> Verdict:
    """Compare the declared routes with the versions that readers see.

    Args:
        active: the active routes that `declared` replaces.
        keep: keep a projection's active routes instead of refusing the declared ones.
    """
    wanted, before = projection_versions(declared), projection_versions(active)
    moved = sorted(name for name, versions in wanted.items() if versions != before.get(name))
    if not moved:
        return Verdict(declared)
    current = {**await projection_routes.current(connection, moved), **(await readers(moved) if readers else {})}
    members, notes = list(declared), list[str]()
    for name in moved:
        named = f"The routes name version {_listed(wanted[name])} of the projection {name}"
        if name not in current:
            if name in before:
                notes.append(f"{named}, whose database was not read. Its readers follow only after {_CUTOVER}.")
        elif current[name] not in wanted[name]:
            differs = f"{named}, but its readers see version {current[name]}"
            if not keep or name not in before:
                refusal = f"{differs}, which would get no more events. Run {_CUTOVER}; it also moves the routes."
                return Verdict(declared, [*notes, refusal], refusal)
            members = [one for one in members if name not in projection_versions([one])]
            taken = {one.key()[:3] for one in members}
            members += [one for one in active if name in projection_versions([one]) and one.key()[:3] not in taken]
            notes.append(f"{differs}. They stay with version {_listed(before[name])}; {_CUTOVER} moves them.")
    return Verdict(members, notes)


def _listed(versions: Collection[str]) -> str:
    return " and ".join(sorted(versions))
