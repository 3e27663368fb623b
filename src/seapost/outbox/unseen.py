"""Keeps routes from moving to a version of a projection that its readers do not see; only a cutover does that.

The release that brings a new version usually also names it in its routes, and is deployed before the cutover. So a
deployment step keeps the routes that are active, and only an explicit `routes apply` is refused. The same holds for a
route whose events the active version has passed over: once it had that route, it would wait for each such event.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from seapost.contracts.delivery_set import DeliverySetMember, projection_versions
from seapost.model.delivery_set import ProjectionTarget
from seapost.model.errors import ContractError
from seapost.store import projection_changes, projection_routes
from seapost.store.delivery_set import Connection

if TYPE_CHECKING:
    from seapost.model.route_difference import RouteDifference

Readers = Callable[[Collection[str]], Awaitable[Mapping[str, str]]]
"""The version that readers see of these projections, for those that another database is known to hold."""

_CUTOVER = "`seapost projection cutover APP`"
_MOVES_THEM = f"{_CUTOVER} moves them to a new version, and `seapost projection rollback APP` to a former one."


@runtime_checkable
class _KnowsPassed(Protocol):
    async def passed(self, target: ProjectionTarget, pairs: projection_changes.Pairs) -> set[str]: ...


@dataclass(frozen=True, slots=True)
class RouteVerdict:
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
) -> RouteVerdict:
    """Compare the declared routes with the versions that readers see.

    Args:
        active: the active routes that `declared` replaces.
        keep: keep a projection's active routes instead of refusing the declared ones.
    """
    wanted, before = projection_versions(declared), projection_versions(active)
    moved = sorted(name for name, versions in wanted.items() if versions != before.get(name))
    members, notes = list(declared), list[str]()
    for target in (ProjectionTarget(name, one) for name in sorted(wanted.keys() - moved) for one in wanted[name]):
        if passed := await _passed(connection, readers, target, set(declared) - set(active)):
            from seapost.projections.changes import describe  # noqa: PLC0415 - most workers have no projection

            types = sorted({one.event_type for one in passed})
            notes.append(f"{describe(target, {'passed': types})} This version does not get that route.")
            if not keep:
                return RouteVerdict(declared, notes, notes[-1])
            members = [one for one in members if one not in passed]
    if not moved:
        return RouteVerdict(members, notes)
    current = {**await projection_routes.current(connection, moved), **(await readers(moved) if readers else {})}
    for name in moved:
        named = f"The routes name version {_listed(wanted[name])} of the projection {name}"
        if name not in current:
            if name in before:
                notes.append(f"{named}, whose database was not read. Its readers follow only after {_CUTOVER}.")
        elif current[name] not in wanted[name]:
            differs = f"{named}, but its readers see version {current[name]}"
            if not keep or name not in before:
                refusal = f"{differs}, which would get no more events. Run {_CUTOVER}; it also moves the routes."
                return RouteVerdict(declared, [*notes, refusal], refusal)
            members = [one for one in members if name not in projection_versions([one])]
            taken = {one.key()[:3] for one in members}
            members += [one for one in active if name in projection_versions([one]) and one.key()[:3] not in taken]
            notes.append(f"{differs}. They stay with version {_listed(before[name])}; {_MOVES_THEM}")
    return RouteVerdict(members, notes)


async def without_replays(connection: Connection, found: list[RouteDifference]) -> list[RouteDifference]:
    """Advise no replay of a type that the routed version of a projection never got: it would go to another version."""
    if not any(one.needs_replay for one in found):
        return found
    had: dict[str, set[tuple[str, str]]] = {}
    for name, version, destination in await projection_routes.routed(connection):
        had.setdefault(destination, set()).update(
            await projection_changes.routes(connection, ProjectionTarget(name, version))
        )
    kept: list[RouteDifference] = []
    for one in found:
        if one.destination not in had or (one.event_type, one.schema_version) in had[one.destination]:
            kept.append(one)
        elif one.kind != "removed":
            kept.append(replace(one.bare, since=one.since))
    return kept


async def _passed(
    connection: Connection, readers: Readers | None, target: ProjectionTarget, added: Collection[DeliverySetMember]
) -> list[DeliverySetMember]:
    """The added routes to this version whose events it has passed over."""
    own = [one for one in added if target.version in projection_versions([one]).get(target.name, ())]
    if not (pairs := {one.event_key() for one in own}):
        return []
    types = await projection_changes.passed(connection, target, pairs)
    if isinstance(readers, _KnowsPassed):
        types |= await readers.passed(target, pairs)
    return [one for one in own if one.event_type in types]


def _listed(versions: Collection[str]) -> str:
    return " and ".join(sorted(versions))
