"""Events can be purged only after their archive has been restored into an empty database."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
from psycopg import sql

from seapost.contracts.archive import RestoreDrillEvidence
from seapost.model.errors import ArchiveClosed, ArchiveDiffers, ArchiveUnreadable, NotForRestoring, NotReady
from seapost.store import archive as store
from seapost.upkeep.archive.drill import FOLDER, Drill
from seapost.upkeep.archive.export import Sealed
from seapost.upkeep.archive.reading import Archive, places_at
from seapost.upkeep.archive.storage import Folder
from tests.kit import accounts
from tests.kit import archives as kit
from tests.kit.commands import PROGRAM
from tests.kit.database import DatabaseServer, TestDatabase
from tests.kit.eventually import eventually
from tests.kit.kernel import Kernel
from tests.kit.tree import ROOT
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "two_versions"]

EVENTS = 60


@pytest.fixture
def target(database_server: DatabaseServer) -> Iterator[TestDatabase]:
    """Give an empty database that holds the table of the view, which its migration would make elsewhere."""
    database = database_server.create()
    with database.connect(autocommit=True) as connection:
        connection.execute(accounts.table_statement("1"))
    yield database
    database_server.drop(database)


def _sealed(database: TestDatabase, kernel: Kernel, root: Path) -> Sealed:
    kernel.append(*accounts.movements(5, 9, EVENTS))
    kit.deliver_accounts(database, kernel)
    [sealed] = kit.export(database, root)
    return sealed


def _drill(kernel: Kernel, root: Path, target: TestDatabase) -> RestoreDrillEvidence:
    return Drill(
        [Archive(place) for place in places_at(Folder(root))],
        target.dsn,
        actor="tester",
        runtime="seapost test",
        projections=[accounts.accounts("1")],
        running=lambda projection: store.view(kernel.connection, target=projection.target),
    ).run()


@pytest.mark.scenario
@pytest.mark.req("RET-07", "TST-43", "RET-05")
def test_a_drill_restores_everything_and_builds_the_same_view(
    database: TestDatabase, kernel: Kernel, tmp_path: Path, target: TestDatabase
) -> None:
    """Every line is identical when it is read again, receipts included, and the approval refers to this evidence."""
    sealed = _sealed(database, kernel, tmp_path)
    evidence = _drill(kernel, tmp_path, target)
    [archive], [view] = evidence.archives, evidence.projections
    assert (archive.restored, archive.differences, archive.manifest_sha256) == (EVENTS, 0, sealed.manifest_sha256)
    assert (view.applied, view.waiting, view.comparison) == (EVENTS, 0, "equal")
    assert evidence.outcome == "passed"
    target.assert_places()
    with target.connect(autocommit=True) as restored:
        assert accounts.balances(Kernel(restored), "1") == accounts.balances(kernel, "1")
        assert Kernel(restored).count("restored_receipt") == EVENTS
    with database.connect("keeper", autocommit=True) as keeper:
        store.approve(keeper, source_id=sealed.source_id, evidence=evidence.canonical(), approved_by="maria")
        [record] = store.archives(keeper)
    assert record.approved_by == "maria"
    assert kernel.rows(
        "select b.manifest_digest = a.manifest_digest, b.runtime_version from seapost.recovery_baseline as b"
        " join seapost.archive as a using (archive_id)"
    ) == [(True, "seapost test")]


@pytest.mark.scenario
def test_a_drill_names_a_handler_that_fails(
    database: TestDatabase, kernel: Kernel, tmp_path: Path, target: TestDatabase
) -> None:
    """With its version, its event and its line."""
    _sealed(database, kernel, tmp_path)
    broken = accounts.accounts("1", acts=accounts.Acts({"add": lambda: {}["missing"]}))
    archives = [Archive(place) for place in places_at(Folder(tmp_path))]
    words = r"Version 1 of accounts cannot apply the archived event [-\w]{36} \(KeyError: 'missing' at .*py:\d+\)"
    with pytest.raises(NotReady, match=words):
        Drill(archives, target.dsn, actor="tester", runtime="seapost test", projections=[broken]).run()


@pytest.mark.scenario
@pytest.mark.req("RET-07", "TST-38")
def test_a_baseline_needs_evidence_that_passed_about_this_very_archive(
    database: TestDatabase, kernel: Kernel, tmp_path: Path, target: TestDatabase
) -> None:
    """A view that differs fails the drill; evidence that failed, or of another archive or manifest, is refused."""
    sealed = _sealed(database, kernel, tmp_path)
    kernel.run("update public.balance_1 set balance = balance + 1 where account = 'account-0'")
    evidence = _drill(kernel, tmp_path, target)
    assert [view.comparison for view in evidence.projections] == ["different"]
    assert evidence.outcome == "failed"
    good = evidence.model_copy(update={"outcome": "passed"})
    [archive] = good.archives
    forged = [
        evidence,
        good.model_copy(update={"archives": [archive.model_copy(update={"manifest_sha256": "0" * 64})]}),
        good.model_copy(update={"archives": [archive.model_copy(update={"restored": EVENTS - 1})]}),
        good.model_copy(update={"archives": [archive.model_copy(update={"source_id": "another"})]}),
    ]
    with database.connect("keeper", autocommit=True) as keeper:
        for wrong in forged:
            with pytest.raises(ArchiveDiffers):
                store.approve(keeper, source_id=sealed.source_id, evidence=wrong.canonical(), approved_by="maria")
        with pytest.raises(ArchiveClosed):
            store.approve(keeper, source_id="another", evidence=good.canonical(), approved_by="maria")
    assert kernel.count("recovery_baseline") == 0


@pytest.mark.req("TST-38", "RET-07")
def test_a_damaged_archive_or_a_database_in_use_ends_the_drill(
    database: TestDatabase, kernel: Kernel, tmp_path: Path, target: TestDatabase
) -> None:
    """Nothing is restored from an archive that does not verify, nor into a database that holds events."""
    sealed = _sealed(database, kernel, tmp_path)
    with pytest.raises(NotForRestoring):
        _drill(kernel, tmp_path, database)
    next((tmp_path / sealed.source_id).glob("events-*")).write_bytes(b"x")
    with pytest.raises(ArchiveUnreadable, match="size or digest"):
        _drill(kernel, tmp_path, target)


@pytest.mark.req("SEC-05", "RET-07")
def test_no_role_can_put_facts_into_a_database_by_restoring(database: TestDatabase) -> None:
    """Restoring is for the owner of the schema alone, and only after the database was marked."""
    with database.connect(autocommit=True) as connection:
        with pytest.raises(NotForRestoring):
            store.restore(connection, kind="event", event_ids=[], envelopes=[], facts=[])
        for role in ("keeper", "operator", "producer", "consumer"):
            connection.execute(sql.SQL("set role {}").format(sql.Identifier(f"seapost_{role}")))
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                store.restore_begin(connection, actor="x")
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                store.restore(connection, kind="event", event_ids=[], envelopes=[], facts=[])


@pytest.mark.scenario
@pytest.mark.req("TST-43", "RET-07")
def test_a_drill_that_is_killed_leaves_nothing_in_the_way(
    database: TestDatabase, kernel: Kernel, tmp_path: Path
) -> None:
    """The next drill starts a new server, removes the old one, and restores everything."""
    _sealed(database, kernel, tmp_path)
    command = [PROGRAM, "archive", "drill", str(tmp_path)]
    killed = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL, env={**os.environ})
    folders = Path(tempfile.gettempdir())
    left = eventually(lambda: list(folders.glob(f"{FOLDER}{killed.pid}-*/data/postmaster.pid")), what="a server")
    killed.send_signal(signal.SIGKILL)
    assert killed.wait(10) == -signal.SIGKILL
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True, timeout=100)
    assert "passed" in done.stdout
    assert not any(path.exists() for path in left)
    [evidence] = tmp_path.glob("*/drill-*.json")
    assert RestoreDrillEvidence.decode(evidence.read_bytes()).archives[0].restored == EVENTS
