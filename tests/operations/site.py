"""A producer's and a consumer's database with a movable calendar, and the command line for them."""

import io
import json
import shlex
import time
from collections.abc import Generator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

import psycopg

from seapost.cli import main
from seapost.database.installer import GuardLevel
from seapost.runtime import migrate
from seapost.testing.databases import DatabaseServer, TestDatabase
from tests.kit.commands import Finished
from tests.operations import shop

KEEP_DAYS = PARTITION_DAYS = 30
SIDES = ("producer", "consumer")
_PARTITION_SECONDS = PARTITION_DAYS * 86_400
_SHIFT = timedelta(seconds=_PARTITION_SECONDS - time.time() % _PARTITION_SECONDS, hours=1)
"""Day 0 begins a partition, so that a history does not depend on the date of the run."""

_CALENDAR = """
create table public.calendar as select interval '0' as shift;
grant select on public.calendar to public;
create or replace function seapost.clock_now() returns timestamptz language sql volatile
    as 'select clock_timestamp() + shift from public.calendar'"""


class Site:
    """Production, or a copy of it. Commands run in this process."""

    def __init__(self, server: DatabaseServer, settings: Path, policy: dict[str, object], source: Site | None = None):
        self.server, self.policy, self._settings = server, policy, settings
        self.day = source.day if source else 0
        self.transcript: list[str] = source.transcript if source else []
        self._connections: dict[str, psycopg.Connection] = {}
        self.databases = {
            side: source.back_up(side) if source else server.clone(f"operations_{side}", _installer(side))
            for side in SIDES
        }

    def close(self) -> None:
        """Drop both databases."""
        for side in SIDES:
            self._disconnect(side)
            self.server.drop(self.databases[side])

    def connection(self, side: str) -> psycopg.Connection:
        """The superuser's connection, in autocommit mode."""
        if side not in self._connections:
            self._connections[side] = psycopg.connect(self.databases[side].dsn, autocommit=True)
        return self._connections[side]

    def rows(self, side: str, query: str, *values: object) -> list[tuple]:
        """The result of a query."""
        return self.connection(side).execute(query, values or None).fetchall()

    def now(self) -> datetime:
        """The time by the calendar."""
        return datetime.now(UTC) + _SHIFT + timedelta(days=self.day)

    def go_to(self, day: int) -> None:
        """Set the calendar of both databases."""
        self.day = day
        for side in SIDES:
            _set_calendar(self.connection(side), day)

    def back_up(self, side: str) -> TestDatabase:
        """Copy a database that no process is connected to."""
        self._disconnect(side)
        return self.server.copy(self.databases[side])

    def restore(self, side: str, backup: TestDatabase) -> None:
        """Replace a database with a copy of its backup."""
        self._disconnect(side)
        self.server.drop(self.databases[side])
        self.databases[side] = self.server.copy(backup)
        self.go_to(self.day)

    def run(self, line: str) -> Finished:
        """Run a `seapost` command with `--json`. It may refuse or report a problem, but must not crash."""
        sections = {
            "database": {"dsn": self.databases["producer"].dsn},
            "consumer": {"dsn": self.databases["consumer"].dsn},
            "maintenance": self.policy,
        }
        if "delete_after_days" in self.policy:
            sections["maintenance"] = self.policy | {"archive_to": None, "keep_days": None}
        self._settings.write_text(
            "\n".join(
                f"{section}.{name} = {json.dumps(value)}"
                for section, values in sections.items()
                for name, value in values.items()
                if value is not None
            )
        )
        with (
            redirect_stdout(io.StringIO()) as out,
            redirect_stderr(io.StringIO()) as err,
            patch("seapost.upkeep.maintenance.throw_away_server", self.drill_database),
        ):
            code = main.run([*shlex.split(line), "--json", "--config", str(self._settings)])
        done = Finished(int(code), out.getvalue(), err.getvalue())
        self.transcript.append(
            f"    day {self.day}: seapost {line} -> {done.code} {done.stdout if code else ''}".rstrip()
        )
        error = done.document.get("error", {}).get("message", "") if done.code else ""
        assert done.code in {0, 1, 6, 7, 8}, f"command crashed: {line}: {error}"
        assert not error.startswith(("Unexpected", "Database error")), f"command crashed: {line}: {error}"
        return done

    def succeed(self, line: str) -> dict:
        """Run a command that has no reason to fail, and return its output."""
        done = self.run(line)
        assert done.code == 0, f"command failed: {line}: {done.stdout}"
        return done.document

    @contextmanager
    def drill_database(self) -> Generator[str]:
        """An empty database. It is already migrated, which would take most of a drill's time."""
        database = self.server.create(GuardLevel.LEAN)
        try:
            yield database.dsn
        finally:
            self.server.drop(database)

    def _disconnect(self, side: str) -> None:
        if connection := self._connections.pop(side, None):
            connection.close()


def _set_calendar(connection: psycopg.Connection, day: int) -> None:
    seconds = (_SHIFT + timedelta(days=day)).total_seconds()
    connection.execute("update public.calendar set shift = %s * interval '1 second'", (seconds,))


def _installer(side: str):
    def install(dsn: str) -> None:
        migrate(dsn)
        with psycopg.connect(dsn, autocommit=True) as connection:
            connection.execute(_CALENDAR)
            connection.execute(shop.TABLE)
            _set_calendar(connection, 0)
        shop.deployed, _ = shop.Release().build()
        routes = ["routes", "apply", f"{shop.__name__}:deployed"]
        routes += ["--consumer", "--version", "1"] * (side == "consumer")
        days = PARTITION_DAYS if side == "producer" else 366  # a consumer's partitions stay empty, but take time
        policy = f"retention set --keep-days {KEEP_DAYS} --receipt-days 180 --partition-days {days} --ahead 1"
        for line in (policy.split(), ["retention", "partitions"], routes):
            with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()) as said:
                assert main.run([*line, "--dsn", dsn]) == 0, said.getvalue()

    return install
