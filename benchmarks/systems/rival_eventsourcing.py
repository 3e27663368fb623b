"""eventsourcing: a projection that is built from its event store, one event in each transaction, by one thread."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# pyright: reportUnknownArgumentType=false, reportUnknownParameterType=false, reportUntypedFunctionDecorator=false
# pyright: reportUntypedBaseClass=false, reportUnknownLambdaType=false
# The rival lives in an environment of its own, which the type checker does not see.

import asyncio
import time
from importlib.metadata import version
from typing import Any, Final, override

import psycopg
from eventsourcing.application import Application
from eventsourcing.domain import Aggregate, event
from eventsourcing.postgres import PostgresTrackingRecorder
from eventsourcing.projection import Projection, ProjectionRunner
from psycopg import conninfo, sql

from benchmarks.systems.system import Drained, System

REVISIONS: Final = 10
WAIT_SECONDS_MAX: Final = 280.0


class Account(Aggregate):
    """An account whose every event moves it by one, its first one too."""

    @event("Opened")
    def __init__(self) -> None:
        self.balance = 1

    @event("Moved")
    def move(self, amount: int) -> None:
        """Change the balance."""
        self.balance += amount


class Accounts(Application):
    """The event store."""


class Balances(PostgresTrackingRecorder):
    """The view: one balance for each account."""

    def __init__(self, datastore: object, **kwargs: object) -> None:
        super().__init__(datastore, **kwargs)
        self.sql_create_statements.append(
            sql.SQL("create table if not exists balance (account text primary key, balance bigint not null)").format()
        )

    def add(self, account: str, amount: int, tracking: object) -> None:
        """Move a balance, and remember the position, in one transaction."""
        with self.datastore.transaction(commit=True) as cursor:
            self._insert_tracking(cursor, tracking)
            cursor.execute(
                "insert into balance as t values (%s, %s)"
                " on conflict (account) do update set balance = t.balance + excluded.balance",
                (account, amount),
                prepare=True,
            )


class BalancesProjection(Projection):
    """Folds every event of every account."""

    name = "balances"

    def process_event(self, domain_event: Any, tracking: object) -> None:  # noqa: ANN401 - of a library without types here
        """Fold one event; the first one of an account has no amount of its own."""
        self.view.add(str(domain_event.originator_id), getattr(domain_event, "amount", 1), tracking)


class Eventsourcing(System):
    """The projection of the library's own pattern; it has no batch and no second worker to set.

    Args:
        synchronous_commit: of its database; with `off` no event waits for the disk, and none is lost to the view.
    """

    def __init__(self, synchronous_commit: str) -> None:
        self.settings = f"its own mapper and pool, synchronous_commit {synchronous_commit}"
        self._synchronous_commit = synchronous_commit
        self._environment: dict[str, str] = {}

    @override
    def versions(self) -> dict[str, str]:
        return {name: version(name) for name in ("eventsourcing", "psycopg")}

    @override
    async def setup(self, dsn: str, *, install: bool) -> None:
        given = conninfo.conninfo_to_dict(dsn)
        self._environment = {
            "PERSISTENCE_MODULE": "eventsourcing.postgres",
            "POSTGRES_DBNAME": str(given["dbname"]),
            "POSTGRES_HOST": str(given["host"]),
            "POSTGRES_PORT": str(given.get("port", 5432)),
            "POSTGRES_USER": str(given["user"]),
            "POSTGRES_PASSWORD": str(given.get("password", "none")),
        }
        with psycopg.connect(dsn, autocommit=True) as connection:
            connection.execute(
                sql.SQL("alter database {} set synchronous_commit = {}").format(
                    sql.Identifier(str(given["dbname"])), sql.Literal(self._synchronous_commit)
                )
            )

    @override
    async def append(self, count: int, batch: int) -> float:
        started = time.monotonic()
        application = Accounts(self._environment)
        for first in range(0, count // REVISIONS, batch):
            accounts = [Account() for _ in range(min(batch, count // REVISIONS - first))]
            for _ in range(REVISIONS - 1):
                for account in accounts:
                    account.move(1)
            application.save(*accounts)
        application.close()
        return time.monotonic() - started

    @override
    async def drain(self, count: int) -> Drained:
        """Build the view from nothing."""
        return await asyncio.to_thread(self._build, count)

    def _build(self, count: int) -> Drained:
        started = time.monotonic()
        with ProjectionRunner(
            application_class=Accounts,
            projection_class=BalancesProjection,
            view_class=Balances,
            env=self._environment,
        ) as runner:
            runner.wait(count, timeout=WAIT_SECONDS_MAX)
            return Drained(count, started, time.monotonic())

    @override
    async def latency(self, count: int, per_second: float) -> list[float]:
        raise NotImplementedError("only its rebuild is measured")

    @override
    async def close(self) -> None:
        """Nothing is held between two calls."""
