"""What the server says about itself: WAL bytes, CPU time of a backend, and its own statistics.

Counters are the same on every machine; CPU time is nearly so. Neither is a wall clock.
"""

import os
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import psycopg

from benchmarks.rounds import Sample

CLOCK_TICKS: Final = os.sysconf("SC_CLK_TCK")

Connection = psycopg.Connection[Any]


def wal_position(connection: Connection) -> int:
    """Bytes of write-ahead log so far, of the whole server."""
    return int(scalar(connection, "select pg_current_wal_insert_lsn() - '0/0'"))


def page_images(connection: Connection) -> int:
    """Full-page images so far, of the whole server; a figure of WAL bytes is only good if none were added."""
    connection.execute("select pg_stat_clear_snapshot()")
    return int(scalar(connection, "select wal_fpi from pg_stat_wal"))


def wal_fsyncs(connection: Connection) -> int:
    """Flushes of the write-ahead log so far that somebody waited for, of sessions that have ended (PostgreSQL 18)."""
    connection.execute("select pg_stat_clear_snapshot()")
    return int(
        scalar(
            connection,
            "select coalesce(sum(fsyncs), 0) from pg_stat_io where object = 'wal' and backend_type = 'client backend'",
        )
    )


def dead_rows(connection: Connection) -> int:
    """Dead rows of the kernel's tables, as sessions that have ended reported them."""
    connection.execute("select pg_stat_clear_snapshot()")
    return int(
        scalar(connection, "select coalesce(sum(n_dead_tup), 0) from pg_stat_user_tables where schemaname = 'seapost'")
    )


def rows_scanned(connection: Connection, table: str) -> int:
    """Index entries and rows that scans of a kernel table have read, by sessions that have ended."""
    connection.execute("select pg_stat_clear_snapshot()")
    return int(
        scalar(
            connection,
            "select (select coalesce(sum(idx_tup_read), 0) from pg_stat_user_indexes where relid = r.oid)"
            " + (select seq_tup_read from pg_stat_user_tables where relid = r.oid)"
            " from (select %s::regclass as oid) as r",
            f"seapost.{table}",
        )
    )


def cpu_seconds(process_id: int) -> float | None:
    """CPU time, user and system, that a process of this machine has used; None where /proc does not say."""
    fields = _accounting(process_id)
    return None if fields is None else (int(fields[11]) + int(fields[12])) / CLOCK_TICKS


def peak_mib(process_id: int) -> float | None:
    """Peak resident memory of a running process, as the kernel recorded it; None where /proc does not say."""
    try:
        lines = Path(f"/proc/{process_id}/status").read_text(encoding="ascii", errors="replace").splitlines()
    except OSError:
        return None
    return next((int(line.split()[1]) / 1_024 for line in lines if line.startswith("VmHWM:")), None)


def ended_cpu_seconds(connection: Connection) -> float | None:
    """CPU time of every process of the server that has ended, parallel workers too; None where /proc does not say."""
    own = _accounting(connection.info.backend_pid)
    parent = None if own is None else _accounting(int(own[1]))
    return None if parent is None else (int(parent[13]) + int(parent[14])) / CLOCK_TICKS


def children(process_id: int) -> set[int]:
    """The running children of a process; empty without /proc."""
    found: set[int] = set()
    for thread in Path(f"/proc/{process_id}/task").glob("*"):
        with suppress(OSError):  # it has just ended
            found.update(map(int, (thread / "children").read_bytes().split()))
    return found


def family(process_id: int) -> list[int]:
    """A process and its running descendants, parents first. A fork server's workers are grandchildren."""
    found = [process_id]
    for member in found:
        found.extend(children(member))
    return found


def tree_cpu_seconds(process_id: int) -> float:
    """CPU time of a process and its descendants, running or ended. Needs /proc."""
    while True:
        members = family(process_id)
        ended = sum(map(_ended_ticks, members))
        running = sum(map(_running_seconds, members))
        if ended == sum(map(_ended_ticks, members)):  # or else a child that just ended is in neither sum
            return running + ended / CLOCK_TICKS


def _ended_ticks(process_id: int) -> int:
    return sum(map(int, (_accounting(process_id) or [])[13:15]))


def _running_seconds(process_id: int) -> float:
    """From Linux's CPU clock of the process; the ticks of /proc are too coarse for a short turn."""
    try:
        return time.clock_gettime(~process_id << 3 | 2)
    except OSError:
        return 0.0


class CpuMeter:
    """The CPU time of a turn: of the client processes, and of `server_ids` or else of a local PostgreSQL."""

    def __init__(self, dsn: str, client_ids: Sequence[int], *, server_ids: Sequence[int] = ()) -> None:
        with psycopg.connect(dsn) as connection:
            is_local = connection.info.host.startswith(("/", "127.", "localhost", "::1"))
            backend = connection.info.backend_pid
            fields = _accounting(backend) if is_local else None
            is_visible = fields and Path(f"/proc/{backend}/comm").read_bytes() == b"postgres\n"
        server_ids = server_ids or ([int(fields[1])] if fields and is_visible else [])
        self._groups: tuple[Sequence[int], ...] = (server_ids, client_ids if _accounting(os.getpid()) else ())
        self._before: list[float] = []

    def start(self) -> None:
        """A turn begins."""
        self._before = self._read()

    def sample(self, events: int, seconds: float) -> Sample:
        """The turn has ended."""
        server, client = (
            (after - before) * 1e6 / events if group else None
            for group, before, after in zip(self._groups, self._before, self._read(), strict=True)
        )
        return Sample(events / seconds, server, client)

    def _read(self) -> list[float]:
        return [sum(map(tree_cpu_seconds, group)) for group in self._groups]


def backend_seconds(connection: Connection, own_ids: Sequence[int]) -> dict[int, float]:
    """The CPU time of each session of this database, except the given ones. The server must run on this machine."""
    sessions = connection.execute(
        "select pid from pg_stat_activity where datname = current_database() and backend_type = 'client backend'"
    )
    return {one: _running_seconds(one) for (one,) in sessions if one not in own_ids}


def server_cpu_seconds(connection: Connection) -> float:
    """CPU time of a local server, including its background processes. Needs /proc."""
    if (backend := _accounting(connection.info.backend_pid)) is None:
        raise ProcessLookupError("the server's processes are not visible")
    return tree_cpu_seconds(int(backend[1]))


def written_bytes(process_id: int) -> int:
    """Bytes that a process passed to write(2) and its variants, which Go also uses for sockets. Needs /proc."""
    words = Path(f"/proc/{process_id}/io").read_text(encoding="ascii").split()
    return int(words[words.index("wchar:") + 1])


def _accounting(process_id: int) -> list[str] | None:
    """The fields of a process after its name, which may hold spaces."""
    try:
        text = Path(f"/proc/{process_id}/stat").read_text(encoding="ascii", errors="replace")
    except OSError:
        return None
    return text.rpartition(")")[2].split()


def scalar(connection: Connection, query: str, *arguments: object) -> Any:  # noqa: ANN401 - what the column holds
    """The first column of a query's only row."""
    row = connection.execute(query.encode(), arguments).fetchone()
    assert row is not None  # noqa: S101 - each of these queries has one row
    return row[0]
