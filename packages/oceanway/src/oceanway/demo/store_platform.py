"""The read-only queries with which the demo monitors its progress."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, LiteralString

from oceanway.installation.layout import Database

if TYPE_CHECKING:
    from psycopg import Connection

_FLOW: Final = """
select (select count(*) from seapost.event),
       (select count(*) from seapost.delivery_acknowledgement),
       (select count(*) from seapost.delivery_ready),
       (select count(*) from seapost.delivery_lease),
       (select count(*) from seapost.delivery_quarantine)"""
_FINALIZED: Final = """
select (select count(*) from api.call where outcome is not null) + (
    select count(*) from billing.reservation as r
    where r.state = 'finalized' and not exists (select from api.call as c where c.call_id = r.run_id)
      and not exists (select from api.spending_window as w where w.run_id = r.run_id))"""
_OPENED: Final = """
select (select count(*) from billing.price) + (select count(*) from billing.account) + count(*) from billing.deposit"""
_LEASES: Final = "select count(*) from seapost.delivery_lease where destination = any(%s)"

_METERING_WORKS: Final = """
select 'work.metering', count(*), count(*) filter (where lease_expires_at > clock_timestamp())
from metering.lane where active_work_ref is not null"""
_BILLING_WORKS: Final = """
select 'work.finalization', count(*), count(*) filter (where lease_expires_at > clock_timestamp())
from billing.finalization_fence where state = 'pending'
union all
select 'work.catch-up', count(*), count(*) filter (where lease_expires_at > clock_timestamp())
from billing.catch_up_fence where state = 'pending_verification'"""

_QUIET: Final = "select not exists (select from seapost.destination_status where pending + leased > 0)"
_QUIET_METERING: Final = """
select not exists (select from seapost.destination_status where pending + leased > 0)
   and not exists (select from metering.lane where active_work_ref is not null)"""
_QUIET_BILLING: Final = """
select not exists (select from seapost.destination_status where pending + leased > 0)
   and not exists (select from billing.finalization_fence where state = 'pending')
   and not exists (select from billing.catch_up_fence where active_work_ref is not null)"""
_WAY_OF_THE_FACTS: Final[tuple[tuple[Database, LiteralString], ...]] = (
    (Database.CORE, _QUIET),
    (Database.EXECUTION, _QUIET),
    (Database.GATEWAY, _QUIET),
    (Database.METERING, _QUIET_METERING),
    (Database.BILLING, _QUIET_BILLING),
    (Database.CORE, _QUIET),
)
"""A delivery is settled only after its effect has committed in the next database, and a work item finishes with
its event. Queried in this order, with one snapshot each, the databases therefore show all pending work."""


@dataclass(frozen=True, slots=True)
class Flow:
    """The event and delivery counts of one database.

    Attributes:
        ready, leased: deliveries that wait, and those that a dispatcher holds.
    """

    events: int
    acknowledged: int
    ready: int
    leased: int
    quarantined: int

    @property
    def under_way(self) -> int:
        """Deliveries that are not settled."""
        return self.ready + self.leased


def flow(connection: Connection[Any]) -> Flow:
    """Count in one database."""
    row = connection.execute(_FLOW).fetchone()
    assert row is not None  # noqa: S101 - a select of counts has one row
    return Flow(*row)


@dataclass(frozen=True, slots=True)
class Works:
    """The work items of one loop: `process` runs them, `waiting` are unfinished, and `leased` of those are claimed."""

    process: str
    waiting: int
    leased: int


def is_quiet(sessions: Mapping[Database, Connection[Any]]) -> bool:
    """Whether no delivery or work item is pending in any database; one that needs an operator counts as pending."""
    return all(sessions[database].execute(question).fetchone() == (True,) for database, question in _WAY_OF_THE_FACTS)


def metering_works(connection: Connection[Any]) -> list[Works]:
    """Count in Metering's database."""
    return [Works(*row) for row in connection.execute(_METERING_WORKS).fetchall()]


def billing_works(connection: Connection[Any]) -> list[Works]:
    """Count in Billing's database."""
    return [Works(*row) for row in connection.execute(_BILLING_WORKS).fetchall()]


def finalized(connection: Connection[Any]) -> int:
    """Runs and calls that have a bill, in Billing's database."""
    row = connection.execute(_FINALIZED).fetchone()
    return 0 if row is None else int(row[0])


def opened(connection: Connection[Any]) -> int:
    """Prices, accounts and deposits, in Billing's database."""
    return connection.execute(_OPENED).fetchall()[0][0]


def leased(connection: Connection[Any], destinations: list[str]) -> int:
    """The number of leased deliveries to these destinations."""
    row = connection.execute(_LEASES, (destinations,)).fetchone()
    return 0 if row is None else int(row[0])
