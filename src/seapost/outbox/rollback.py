"""`deploy(refuse_rollback=True)`. No command uses it."""

from collections.abc import Sequence
from operator import attrgetter

from seapost.contracts.delivery_set import DeliverySetDefinition, DeliverySetMember
from seapost.model.errors import ContractError
from seapost.outbox.application import Application
from seapost.store import delivery_set, route_differences


async def require_no_rollback(
    connection: delivery_set.Connection,
    application: Application,
    planned: DeliverySetDefinition,
    removed: Sequence[DeliverySetMember],
    of_others: Sequence[DeliverySetMember],
) -> None:
    """Raise ContractError if the plan returns to earlier routes, without one that a running process declares."""
    lost = await route_differences.declared(connection) - {one.key()[:3] for one in planned.members if one.mandatory}
    names = [f"{one.event_type} to {one.destination}" for one in removed if one.mandatory and one.key()[:3] in lost]
    own = {event.key() for event in application.definition("1").applicable_events}
    events, others = own | {one.event_key() for one in removed}, {one.key() for one in of_others}

    def part(definition: DeliverySetDefinition) -> set[object]:
        routes = {
            (one.key(), one.mandatory)
            for one in definition.members
            if one.event_key() in events and one.key() not in others
        }
        return {*routes, *(own & {event.key() for event in definition.applicable_events})}

    activated = [one for one in await delivery_set.versions(connection) if one.activated_at is not None]
    history = [
        part(DeliverySetDefinition.from_candidate(one.candidate))
        for one in sorted(activated, key=attrgetter("activated_at"))
    ]
    if names and own and part(planned) in history[: history.index(history[-1])]:
        raise ContractError(
            f"The routes of {application.name} were not applied: they are those of an earlier release, and would "
            f"remove what a process running in the last minute declares ({', '.join(names)}). To roll back or remove "
            "that on purpose, run `seapost routes apply APP` with this code first.",
            rule="route_in_use",
        )
