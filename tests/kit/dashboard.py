"""A projection whose tables depend on the order of its events: it reads a total, joins, and keeps a journal.

`act` makes a handler misbehave in a delivery. A rebuild has no attempt number above 1, and ignores it.
"""
# ruff: noqa: S608 - the versions are the tests' own

import os
import signal
import time
from contextlib import nullcontext

import seapost

TABLES = ("journal", "total", "customer", "invoice")
_MIGRATION = """
create table public.journal_{0} (place int primary key, n int unique);
create table public.total_{0} (id int primary key, cents bigint);
create table public.customer_{0} (id int primary key, name text);
create table public.invoice_{0} (n int primary key, name text, total_before bigint)"""


class Entry(seapost.Event):
    """`n` counts the events in the order of their commits."""

    n: int
    customer: int = 0
    act: str = ""


class Named(Entry, type="user.named@1", producer="shop", aggregate="entry"):
    """A customer has a new name."""


class Billed(Entry, type="invoice.issued@1", producer="shop", aggregate="entry"):
    """Its row copies the customer's present name, and the total so far."""


class Noted(Entry, type="note.added@1", producer="shop", aggregate="entry"):
    """No version handles it."""


def _misbehave(transaction, event, attempt_number, version):
    act, _, number = event.act.partition(" ")
    if act == "fail" and attempt_number <= int(number):
        raise KeyError(event.n)
    if act == "kill" and attempt_number <= int(number):
        os.kill(os.getpid(), signal.SIGKILL)
    if act == "reject":
        raise seapost.Reject("never")
    if act == "hang":
        time.sleep(int(number))
    if act == "retire":
        raise seapost.Retire("never")
    if act == "await" and not transaction.execute(f"select from journal_{version} where n = {number}").fetchall():
        raise seapost.Retry("not yet")


def dashboard(version="1", *, obeys=True, prepare=None, **options):
    """One version. With `obeys`, its handlers follow each event's `act`."""
    tables = [f"public.{name}_{version}" for name in TABLES]
    made = seapost.Projection("dashboard", version, tables=tables, migration=_MIGRATION.format(version), **options)

    def apply(transaction, event, context):
        if obeys:
            _misbehave(transaction, event, context.received.attempt_number, version)
        [(total, place)] = transaction.execute(
            f"select coalesce((select cents from total_{version}), 0), coalesce(max(place), 0) from journal_{version}"
        )
        transaction.execute(f"insert into journal_{version} values (%s, %s)", [place + 1, event.n])
        if isinstance(event, Named):
            transaction.execute(
                f"insert into customer_{version} values (%s, %s) on conflict (id) do update set name = excluded.name",
                [event.customer, f"name {event.n}"],
            )
            return
        transaction.execute(
            f"insert into invoice_{version} values (%s, (select name from customer_{version} where id = %s), %s)",
            [event.n, event.customer, total],
        )
        transaction.execute(
            f"insert into total_{version} values (1, %s) on conflict (id) do update set cents = excluded.cents",
            [total + event.n],
        )

    for event in Named, Billed:
        made.on(event, prepare=prepare)(apply)
    return made


def routes(destination):
    """The application that routes both handled types there."""
    application = seapost.Application("shop")
    application.event(Noted)
    for event in Named, Billed:
        application.route(event, destination)
    return application


def deploy(database, projection, destination=None):
    """Route to the version and register it."""
    database.route(routes(destination or projection))
    with database.connect(autocommit=True) as connection:
        projection.register(connection, actor="tester")
    return projection


def append(connection, numbers, acts=None, **options):
    """Append an event of either type for each number, without a key unless the options give one; their IDs."""
    events = [(Billed if n % 3 else Named)(n=n, customer=n % 2, act=(acts or {}).get(n, "")) for n in numbers]
    with connection.transaction() if connection.autocommit else nullcontext():
        return [seapost.append(connection, event, **options) for event in events]


def journal(connection, version="1"):
    """The numbers in the order of their application."""
    return [n for (n,) in connection.execute(f"select n from journal_{version} order by place")]


def rows(connection, version):
    """Every table of a version."""
    return {name: connection.execute(f"select * from {name}_{version} order by 1").fetchall() for name in TABLES}


first, second = dashboard("1"), dashboard("2", obeys=False)
both = [first, second]
application = routes(first)
