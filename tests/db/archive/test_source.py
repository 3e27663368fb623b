"""A projection rebuild reads purged events from their archives."""

import shutil
from pathlib import Path

import pytest

from seapost.model.errors import ArchiveDiffers, ArchiveUnreadable
from seapost.projections.completeness import prove
from seapost.projections.rebuild import Rebuild, RebuildReport, RebuildSettings
from seapost.store import archive as store
from seapost.upkeep.archive.lines import MANIFEST
from seapost.upkeep.archive.source import ArchiveSource, registered_archives
from tests.kit import accounts, builders
from tests.kit import archives as kit
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "two_versions"]


def _rebuild(database: TestDatabase) -> RebuildReport:
    with database.connect("consumer", autocommit=True) as connection:
        sources = [ArchiveSource(registered_archives(connection))]
    settings = RebuildSettings(role=accounts.ROLE, batch=16)
    return Rebuild(accounts.accounts("2"), database.dsn, actor="tester", sources=sources, settings=settings).run()


@pytest.mark.req("RET-05", "RET-12", "RET-01")
def test_a_projection_is_built_from_archives_and_hot_tables_together(
    database: TestDatabase, kernel: Kernel, tmp_path: Path
) -> None:
    """With two archives of purged events and later live events, every event is applied once, in order."""
    envelopes = accounts.movements(11, 6, 90)
    late = accounts.moved("late", 2), accounts.moved("late", 1)  # the identifier of revision 2 is the lower one
    for part in (envelopes[:40], [*envelopes[40:70], *late]):
        kernel.append(*part)
        kit.deliver_accounts(database, kernel)
        assert len(kit.export(database, tmp_path)) == 1
        kit.forget(kernel)
    kernel.append(*envelopes[70:])
    assert kernel.count("event") == 20
    report = _rebuild(database)
    assert (report.applied, report.waiting, report.is_complete) == (92, 0, True)
    assert accounts.balances(kernel, "2") == accounts.fold_of([*envelopes, *late])
    assert kernel.count("accepted_event") == 0


@pytest.mark.req("TST-38", "RET-12")
@pytest.mark.parametrize("loss", ["folder", "manifest", "file"])
def test_a_missing_or_wrong_archive_is_no_source(
    database: TestDatabase, kernel: Kernel, tmp_path: Path, loss: str
) -> None:
    """The rebuild fails, and never reports a projection as complete that lacks archived events."""
    kernel.append(*accounts.movements(2, 3, 20))
    kit.deliver_accounts(database, kernel)
    [sealed] = kit.export(database, tmp_path)
    kit.forget(kernel)
    folder = tmp_path / sealed.source_id
    if loss == "folder":
        shutil.rmtree(folder)
    elif loss == "file":
        next(folder.glob("events-*")).unlink()
    else:
        text = (folder / MANIFEST).read_text().replace(sealed.source_id, "another")
        (folder / MANIFEST).write_text(text)
    with pytest.raises(ArchiveUnreadable):
        _rebuild(database)
    assert accounts.state(kernel, "2") == "building"


@pytest.mark.req("TST-37", "RET-03", "RET-04")
def test_only_the_events_themselves_make_an_archive(database: TestDatabase, kernel: Kernel, tmp_path: Path) -> None:
    """Neither a proof of completeness nor the state of a view can be sealed or approved in place of the source."""
    kernel.append(*accounts.movements(2, 3, 20))
    kit.deliver_accounts(database, kernel)
    with database.connect("verifier", autocommit=True) as connection:
        proof = prove(connection, accounts.accounts("1")).canonical
    state = builders.canonical(accounts.balances(kernel, "1"))
    with database.connect("keeper", autocommit=True) as connection:
        archive = store.begin(connection, kind="event", before=kit.border(), source_id="a", location="/x", actor="one")
        for other in (proof, state):
            with pytest.raises(ArchiveDiffers):
                store.seal(connection, archive_id=archive.archive_id, manifest=other, actor="one")
        [sealed] = kit.export(database, tmp_path)
        for other in (proof, state):
            with pytest.raises(ArchiveDiffers):
                store.approve(connection, source_id=sealed.source_id, evidence=other, approved_by="one")
    assert kernel.count("recovery_baseline") == 0
