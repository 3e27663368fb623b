"""Applies a retention policy to a pipeline, on a simulated clock."""
# ruff: noqa: S608 - names from the catalog

import gzip
import json
import secrets
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from unittest.mock import patch
from uuid import UUID

from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.upkeep.retention import RunPurge, maintenance_settings
from seapost.runtime import maintain
from tests.kit.clock import Clock

KEEP_DAYS = 30
PER_RUN = {f"billing.{name}" for name in ("reservation", "ledger_entry", "dimension_state", "settlement_inbox")}
PER_RUN |= {f"{database}.purged" for database in Database}
"""The tables that keep rows of a purged run."""
_TABLES = """
select c.oid::regclass::text from pg_class as c
where c.relkind in ('r', 'p') and not c.relispartition and c.relname !~ '^schema_'
  and c.relnamespace::regnamespace::text = any(%s)"""


class Site:
    """Five databases whose clocks and event IDs move together."""

    def __init__(self, pipeline, root):
        self.pipeline, self.root = pipeline, root
        self.admin = {name: one.connect(autocommit=True) for name, one in pipeline.databases.items()}
        self._clocks = [Clock(one) for one in self.admin.values()]
        self._now, self._sequence = datetime.now(UTC), 0
        self.advance(1)
        dsns = {name: one.dsn for name, one in pipeline.databases.items()}
        policy = {"keep_days": KEEP_DAYS, "archive_to": str(root), "drill_dsn": dsns["core"]}
        self.settings = Settings.model_validate({"databases": dsns, "retention": policy})
        self.maintain()

    def new_event_id(self):
        """A UUIDv7 of the simulated time."""
        self._sequence += 1
        milliseconds = int(self._now.timestamp() * 1000) - 3_600_000 + self._sequence
        return UUID(int=milliseconds << 80 | 7 << 76 | 2 << 62 | secrets.randbits(62))

    def advance(self, days):
        """Move the time forward."""
        self._now += timedelta(days=days)
        for clock in self._clocks:
            clock.set(self._now)

    def maintain(self):
        """Run Seapost's maintenance once in each database."""
        for database in Database:
            [report] = maintain(settings=maintenance_settings(self.settings, database)).values()
            assert (report.problems, report.skipped) == ([], False), f"{database}: {report}"

    def purge(self, batch=2):
        """Run one pass over the old runs."""
        purge = RunPurge(self.settings)
        while purge.step(batch):
            pass

    def purged(self, database=Database.BILLING):
        """The keys that were purged."""
        return {key for (key,) in self.admin[database].execute(f"select key from {database}.purged")}

    def rows(self, *other_schemas):
        """Every row of the five services as JSON, by database and table."""
        found = {}
        for database, connection in self.admin.items():
            connection.execute("set timezone = 'UTC'")
            for (table,) in connection.execute(_TABLES, ([database.value, *other_schemas],)):
                found[database.value, table] = [
                    row for (row,) in connection.execute(f"select to_jsonb(t)::text from {table} as t")
                ]
        return found

    def facts(self):
        """The services' rows, in the form of `archived`."""
        return Counter(
            _line({"table": table, "row": json.loads(row)})
            for (_, table), rows in self.rows().items()
            for row in rows
            if not table.endswith(".purged")
        )

    def archived(self):
        """The lines of all archives of runs."""
        files = self.root.glob("runs/*/*.jsonl.gz")
        return Counter(
            _line(json.loads(line)) for one in files for line in gzip.decompress(one.read_bytes()).splitlines()
        )


def _line(document):
    return json.dumps(document, sort_keys=True)


@contextmanager
def simulated(pipeline, root):
    """Give a site. Its pipeline's clocks stay replaced afterwards."""
    site = Site(pipeline, root)
    with patch("uuid_utils.compat.uuid7", site.new_event_id):
        yield site


def growth_of(database, table):
    """Why a table grows, or "flat"."""
    schema, name = table.split(".")
    if name in {"purged", "aggregate_revision"}:
        return "keys"
    if table in {"api.spending_window", "api.usage_total", "api.run"}:
        return "totals"
    if table in PER_RUN or table in {"billing.account", "billing.deposit"}:  # each run here has its own account
        return "ledger"
    if schema == "seapost" and name in {
        "audit_record",
        "archive",
        "archive_file",
        "recovery_baseline",
        "retention_run",
    }:
        return "logs"
    is_projected = database == "core" and name in {"inbox_receipt", "archived_event", "projection_aggregate"}
    return "read model" if schema == "operations" or is_projected else "flat"
