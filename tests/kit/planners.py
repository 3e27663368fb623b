"""Planners that choose badly, and the pages that a call touches: what a hot function must not depend on."""

import re
from collections.abc import Callable
from typing import Any, LiteralString

import psycopg
from psycopg import sql

from tests.kit.eventually import eventually
from tests.kit.kernel import Kernel

SCANS = ("enable_indexscan", "enable_indexonlyscan", "enable_bitmapscan", "enable_tidscan")
JOINS = ("enable_nestloop", "enable_hashjoin", "enable_mergejoin")
REST = ("enable_material", "enable_memoize", "enable_sort", "enable_incremental_sort", "enable_hashagg")

PLANNERS: dict[str, dict[str, str]] = {
    "as usual": {},
    **{name: {name: "off"} for name in (*SCANS, *JOINS, *REST)},
    "no scan but sequential": dict.fromkeys(SCANS, "off"),
    "hash joins only": {"enable_nestloop": "off", "enable_mergejoin": "off"},
    "merge joins only": {"enable_nestloop": "off", "enable_hashjoin": "off"},
    "no helper": dict.fromkeys(REST, "off"),
    "generic plans": {"plan_cache_mode": "force_generic_plan"},
    "custom plans": {"plan_cache_mode": "force_custom_plan"},
    "costs upside down": {"seq_page_cost": "100", "random_page_cost": "0.01", "cpu_tuple_cost": "10"},
    "compiled": {"jit": "on", "jit_above_cost": "0", "jit_inline_above_cost": "-1", "jit_optimize_above_cost": "-1"},
}


def use_planner(kernel: Kernel, settings: dict[str, str]) -> None:
    """Set planner options for the session."""
    # Up to PostgreSQL 17 an option that is off costs 10^10, which would compile every query of a test that avoids one.
    for name, value in ({"jit": "off"} | settings).items():
        kernel.value("select set_config(%s, %s, false)", name, value)


def stop_autovacuum(kernel: Kernel) -> None:
    """An automatic ANALYZE would discard the plans under test, and planning again adds catalog pages to a count."""
    tables = "select relname from pg_class where relnamespace = 'seapost'::regnamespace and relkind = 'r'"
    for (name,) in kernel.rows(tables):
        table = sql.Identifier("seapost", name)
        kernel.connection.execute(sql.SQL("alter table {} set (autovacuum_enabled = off)").format(table))


def await_horizon(kernel: Kernel) -> None:
    """Wait for the writers of every database. Until they end, a scan cannot mark the entries that are dead by now."""
    now = kernel.value("select pg_current_xact_id()::text")
    passed = "select pg_snapshot_xmin(pg_current_snapshot()) > %s::xid8"
    eventually(lambda: kernel.value(passed, now), what="the end of older transactions", deadline_seconds=90)


def remove_dead_rows(kernel: Kernel, *tables: str) -> None:
    """Vacuum until no dead row or index entry is left. A session of any database may hold the horizon for a moment."""
    names = sql.SQL(", ").join(sql.Identifier("seapost", name) for name in tables)
    notices: list[str] = []

    def note(notice: psycopg.errors.Diagnostic) -> None:
        notices.append(f"{notice.message_primary} {notice.message_detail}")

    def is_clean() -> bool:
        notices.clear()
        # FREEZE waits for pinned pages, and INDEX_CLEANUP also visits the indexes for a few rows.
        kernel.connection.execute(sql.SQL("vacuum (verbose, freeze, index_cleanup on) {}").format(names))
        kept = re.findall(r"(\d+) are dead but not yet removable", " ".join(notices))
        return set(kept) == {"0"}

    kernel.connection.add_notice_handler(note)
    eventually(is_clean, what=f"no dead rows in {tables}")
    kernel.connection.remove_notice_handler(note)


def pages_of(kernel: Kernel, call: Callable[[Kernel], Any]) -> tuple[int, Any]:
    """The pages that a call touches in shared buffers, as the session's own statistics count them, and its result."""
    cursor = psycopg.ClientCursor(kernel.connection)
    spied = _Explaining(kernel, cursor)
    result = call(spied)
    return spied.pages, result


class _Explaining(Kernel):
    """Runs each query under EXPLAIN (ANALYZE, BUFFERS), in a transaction that commits, and adds up its pages."""

    def __init__(self, kernel: Kernel, cursor: psycopg.ClientCursor[Any]) -> None:
        super().__init__(kernel.connection)
        self._cursor = cursor
        self.pages = 0

    def rows(self, query: LiteralString, *arguments: object) -> list[tuple[Any, ...]]:
        """No row: what the query returned is lost, what it did is done."""
        text = sql.SQL("explain (analyze, buffers, timing off, format json) ") + sql.SQL(query)
        plan = self._cursor.execute(text, arguments).fetchall()[0][0][0]["Plan"]
        self.pages += plan["Shared Hit Blocks"] + plan["Shared Read Blocks"]
        return []
