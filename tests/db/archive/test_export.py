"""Each old, finished event is archived once, however the export is interrupted."""

import random
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from seapost.model.errors import ArchiveClosed, ArchiveDiffers, InvalidArgument
from seapost.store import archive as store
from seapost.store.archive import RegisteredFile
from seapost.upkeep.archive import export
from tests.kit import accounts, builders
from tests.kit import archives as kit
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.seeds import new_seed
from tests.kit.tree import ROOT


@pytest.fixture
def small_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """Write files of ten events, and scan seven at a time."""
    monkeypatch.setattr(export, "FILE_EVENTS", 10)
    monkeypatch.setattr(export, "SCAN", 7)


@pytest.mark.usefixtures("small_files")
@pytest.mark.req("RET-05", "REF-55", "STO-02")
def test_finished_events_are_archived_byte_for_byte(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path
) -> None:
    """Every finished event is in one sealed archive, which verifies without the database. Nothing is purged."""
    events = kit.finished(lean_kernel, 90)
    [sealed] = kit.export(database, tmp_path)
    assert kit.archived(lean_kernel) == events
    verdict = kit.checked(tmp_path, sealed)
    assert verdict.faults == []
    assert (verdict.events, verdict.receipts, verdict.is_complete) == (90, 120, True)
    stored = lean_kernel.rows("select envelope from seapost.event order by event_id")
    assert [(text,) for text in kit.envelopes(tmp_path, sealed)] == stored
    assert kit.export(database, tmp_path) == []


@pytest.mark.req("RET-09")
def test_what_is_unfinished_or_in_quarantine_is_left_for_a_later_archive(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path
) -> None:
    """An event is archived later if it is recent, or has a pending, leased or quarantined delivery."""
    half, leased = lean_kernel.append_new(builders.SHIPPED, 2)
    kit.deliver(lean_kernel, builders.BILLING)
    [refused] = lean_kernel.append_new()
    assert lean_kernel.quarantine(lean_kernel.claim_one()) == []
    assert {claim.fence.event_id for claim in lean_kernel.claim(builders.SEARCH)} == {half, leased}
    early = kit.border()
    events = kit.finished(lean_kernel, 6)
    assert kit.export(database, tmp_path, before=early) == []
    [first] = kit.export(database, tmp_path)
    assert kit.archived(lean_kernel) == events
    kit.expire(lean_kernel)
    kit.deliver(lean_kernel, builders.SEARCH)
    [second] = kit.export(database, tmp_path)
    assert kit.archived(lean_kernel) == sorted([*events, half, leased])
    assert refused not in kit.archived(lean_kernel)
    assert kit.checked(tmp_path, first).is_complete
    assert kit.checked(tmp_path, second).is_complete


PROGRAM = """
import os, signal, sys
from pathlib import Path
from datetime import datetime
import psycopg
from seapost.store import archive as store
from seapost.upkeep.archive import export
from seapost.upkeep.archive.storage import Folder

dsn, root, before, *steps = sys.argv[1:]
export.FILE_EVENTS, export.SCAN = 10, 7
left = 0

def step():
    global left
    left -= 1
    if left == 0:
        os.kill(os.getpid(), signal.SIGKILL)

def around(owner, name):
    inner = getattr(owner, name)
    def outer(*arguments, **named):
        step()
        result = inner(*arguments, **named)
        step()
        return result
    setattr(owner, name, outer)

for owner, name in ((Folder, "write"), (store, "add"), (store, "seal"), (store, "begin")):
    around(owner, name)
for left in map(int, steps):
    child = os.fork()
    if child == 0:
        with psycopg.connect(dsn, autocommit=True) as connection:
            export.Export(connection, Folder(Path(root)), kind="event",
                          before=datetime.fromisoformat(before), actor="killed").run()
        os._exit(0)
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
"""


@pytest.mark.scenario
@pytest.mark.req("RET-05", "F68")
def test_an_export_that_is_killed_anywhere_is_gone_on_with(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path
) -> None:
    """A crash before or after any write or commit permits no purge, and the next run completes one valid archive."""
    seed = new_seed()
    events = kit.finished(lean_kernel, 60)
    steps = [*range(1, 12), *random.Random(seed).choices(range(3, 9), k=12)]
    command = [sys.executable, "-c", PROGRAM, database.dsn, str(tmp_path), kit.border().isoformat()]
    done = subprocess.run(
        [*command, *map(str, steps)], cwd=ROOT, capture_output=True, text=True, check=True, timeout=100
    )
    codes = done.stdout.split()
    assert codes.count("-9") >= 10, f"seed {seed}: {done.stdout}"
    kit.export(database, tmp_path)
    assert kit.archived(lean_kernel) == events, f"seed {seed}"
    assert lean_kernel.rows(
        "select source_kind, registered_count from seapost.archives where sealed_at is not null"
    ) == [("event", 60)]
    [place] = tmp_path.iterdir()
    verdict = kit.verdict_at(place)
    assert (verdict.faults, verdict.events) == ([], 60), f"seed {seed}"


@pytest.mark.usefixtures("small_files")
@pytest.mark.parametrize("loss", ["file", "folder", "other place"])
@pytest.mark.req("RET-05")
def test_an_unsealed_archive_whose_files_are_lost_is_written_again(
    database: TestDatabase, lean_kernel: Kernel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, loss: str
) -> None:
    """It keeps its registered events and takes later ones, and none is lost or duplicated."""
    events = kit.finished(lean_kernel, 40)
    first = tmp_path / "first"
    with monkeypatch.context() as patched:
        patched.setattr(store, "seal", _interrupted)
        with pytest.raises(KeyboardInterrupt):
            kit.export(database, first)
    [folder] = first.iterdir()
    root = first
    if loss == "file":
        min(folder.glob("events-*")).unlink()
    elif loss == "folder":
        shutil.rmtree(folder)
    else:
        root = tmp_path / "second"
    [sealed] = kit.export(database, root)
    assert kit.archived(lean_kernel) == events
    assert kit.checked(root, sealed).is_complete
    assert sealed.events == 40


def _interrupted(*_: object, **__: object) -> None:
    raise KeyboardInterrupt


@pytest.mark.req("F68", "RET-05")
def test_a_second_run_steps_aside(database: TestDatabase, lean_kernel: Kernel) -> None:
    """Only one run can register the next file of an archive; the other one is refused, and nothing is mixed."""
    events = kit.finished(lean_kernel, 4)
    with database.connect("keeper", autocommit=True) as connection:
        archive = store.begin(
            connection, kind="event", before=kit.border(), source_id="a", location="/nowhere", actor="one"
        )
        digests = [row.digest for row in store.read(connection, kind="event", event_ids=events)]

        def add(number: int, chosen: slice, digest: bytes | None = None) -> None:
            given = digests[chosen] if digest is None else [digest]
            file = RegisteredFile(f"f{number}-{uuid4().hex}", 1, bytes(32), len(given))
            store.add(
                connection,
                archive_id=archive.archive_id,
                number=number,
                file=file,
                event_ids=events[chosen],
                digests=given,
            )

        add(1, slice(0, 2))
        for number, chosen in ((1, slice(0, 2)), (1, slice(2, 4)), (2, slice(1, 3)), (3, slice(2, 4))):
            with pytest.raises(ArchiveClosed):
                add(number, chosen)
        with pytest.raises(ArchiveDiffers):
            add(2, slice(2, 3), bytes(32))
        add(2, slice(2, 4))
    assert kit.archived(lean_kernel) == events


@pytest.mark.req("RET-05", "RET-09")
def test_an_unfinished_event_cannot_be_registered(database: TestDatabase, lean_kernel: Kernel) -> None:
    """The database verifies what an exporter registers."""
    events = lean_kernel.append_new(count=1)
    with database.connect("keeper", autocommit=True) as connection:
        archive = store.begin(connection, kind="event", before=kit.border(), source_id="a", location="/x", actor="one")
        [found] = store.read(connection, kind="event", event_ids=events)
        with pytest.raises(ArchiveDiffers):
            store.add(
                connection,
                archive_id=archive.archive_id,
                number=1,
                file=RegisteredFile("f1", 1, bytes(32), 1),
                event_ids=events,
                digests=[found.digest],
            )
        with pytest.raises(InvalidArgument):
            store.begin(
                connection,
                kind="event",
                before=datetime.now(UTC) + timedelta(days=1),
                source_id="b",
                location="/x",
                actor="one",
            )
    assert kit.archived(lean_kernel) == []


@pytest.mark.req("RET-05", "AMB-39")
def test_events_of_other_producers_have_archives_of_their_own(database_server: DatabaseServer, tmp_path: Path) -> None:
    """What a projection accepted from elsewhere is archived as received evidence, without any definition."""
    database = database_server.create("lean")  # pyright: ignore[reportArgumentType]
    accounts.prepare_database(database, "1")
    envelopes = accounts.movements(3, 4, 20)
    with database.connect(autocommit=True) as connection:
        kernel = Kernel(connection)
        kernel.run("select seapost.projection_accept_v1(%s, %s)", accounts.event_ids(envelopes), envelopes)
        [sealed] = kit.export(database, tmp_path, kind="accepted_event")
        assert kit.archived(kernel) == sorted(accounts.event_ids(envelopes))
    verdict = kit.checked(tmp_path, sealed)
    assert (verdict.faults, verdict.events, verdict.is_complete) == ([], 20, True)
    assert kit.envelopes(tmp_path, sealed) == sorted(envelopes, key=builders.event_id_of)
    database_server.drop(database)
