"""One take-over as it happens: old code still writes, new events are appended, the run is killed again and again."""

import threading
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from random import Random
from signal import SIGKILL
from typing import Final
from uuid import UUID

import psycopg

from seapost.runtime.cli.exit_codes import ExitCode
from tests.bootstrap import legacy, oracle, scene
from tests.bootstrap.legacy import Expected
from tests.kit import builders
from tests.kit.commands import Running, seapost
from tests.kit.database import TestDatabase
from tests.kit.eventually import eventually

LATE_SHARE: Final = 0.1
LATE_CHUNK: Final = 50
LIMIT: Final = ("--set-aside-max", "1000000")
SECONDS_MAX: Final = 3_600.0
_DONE: Final = "select count(*) from seapost.bootstrap_row"


@dataclass(frozen=True, slots=True)
class Verdict:
    """What came out; `problems` must be empty."""

    problems: list[str]
    counts: dict[str, int]
    rows: int
    run_seconds: float
    kills: int


class _OldCode:
    """Writes old rows and new events beside the run, until it has written all of its own."""

    def __init__(self, database: TestDatabase, count: int, seed: int, first: int) -> None:
        self.expected: dict[str, Expected] = {}
        self.appended: list[UUID] = []
        self._thread = threading.Thread(target=self._write, args=(database, count, seed, first))
        self._thread.start()

    def join(self) -> None:
        self._thread.join()

    def _write(self, database: TestDatabase, count: int, seed: int, first: int) -> None:
        with psycopg.connect(database.dsn) as connection:
            for start in range(0, count, LATE_CHUNK):
                size = min(LATE_CHUNK, count - start)
                self.expected |= legacy.fill(connection, size, seed, first=first + start)
                envelopes = [_continued(start + place) for place in range(3)]
                connection.execute("select seapost.outbox_append_v1(%s)", (envelopes,))
                connection.commit()
                self.appended += map(builders.event_id_of, envelopes)


def _continued(number: int) -> bytes:
    """A new event of an aggregate that the old outbox speaks of, behind all of its old revisions."""
    aggregate = {"kind": "order", "id": f"order-{number + 1}", "revision": legacy.REVISIONS + 1}
    return builders.envelope(aggregate=aggregate)


def trial(database: TestDatabase, folder: Path, *, rows: int, seed: int, kills: int) -> Verdict:
    """Take over this many rows with the real command, killed this often, and judge the result."""
    kernel = scene.prepare(database)
    connection = kernel.connection
    (folder / "declared.py").write_text(legacy.DECLARATION, encoding="utf-8")
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_DATABASE_ROLE": "seapost_keeper"}
    late = int(rows * LATE_SHARE)
    expected = legacy.fill(connection, rows - late, seed)
    old_code = _OldCode(database, late, seed, legacy.REVISIONS + rows)
    random = Random(seed)
    for at in sorted(random.sample(range(1, rows - late), kills)):
        with Running("bootstrap", "run", legacy.DECLARED, "--batch", "100", *LIMIT, folder=folder, env=env) as run:
            eventually(lambda at=at: kernel.value(_DONE) >= at, what=f"{at} rows", deadline_seconds=SECONDS_MAX)
            run.signal(SIGKILL)
            run.finish()
    old_code.join()
    expected |= old_code.expected
    command = ("bootstrap", "run", legacy.DECLARED, "--finish", "--json", *LIMIT)
    with Running(*command, folder=folder, env=env) as run:
        finished = run.finish(SECONDS_MAX)
    assert finished.code == ExitCode.DONE, finished
    document = finished.document
    problems = oracle.problems(connection, expected)
    problems += oracle.evidence_problems(document["evidence"], expected)
    found = {
        row[0]
        for row in connection.execute(
            "select event_id from seapost.event where event_id = any(%s)", (old_code.appended,)
        )
    }
    problems += [f"new event {one} is lost" for one in old_code.appended if one not in found]
    facts = kernel.row(oracle.FACTS)
    again = seapost(*command, folder=folder, env=env) if rows < 10_000 else None
    if again is not None and (again.code != ExitCode.DONE or kernel.row(oracle.FACTS) != facts):
        problems.append("a second run changed something")
    counts = Counter(one.outcome for one in expected.values())
    return Verdict(problems, dict(sorted(counts.items())), document["rows"], document["seconds"], kills)
