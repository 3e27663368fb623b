"""Archives survive copies of their database, are read back before a purge, and can be moved or written off."""

import re
import shlex
import shutil
from string import Template
from uuid import UUID

import pytest

from seapost.model.errors import ArchiveDiffers, ArchiveUnreadable, EventsStay, InvalidArgument
from seapost.runtime import Operator
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.store import archive as store
from seapost.upkeep.archive import custody
from seapost.upkeep.archive.source import ArchiveSource, registered_archives
from seapost.upkeep.archive.storage import Folder
from tests.kit import archives, builders, old_events
from tests.kit.clock import Clock
from tests.kit.commands import seapost
from tests.kit.documents import ROOT
from tests.kit.kernel import Kernel
from tests.kit.redelivery import archive_all, purge

pytestmark = pytest.mark.req("RET-05")


def files(root):
    """Every file below a directory, with its content."""
    return {path: path.read_bytes() for path in root.rglob("*") if path.is_file()}


def audited(kernel, action):
    """The subjects of an action's audit records."""
    return [one for (one,) in kernel.rows("select subject_ref from seapost.audit_records where action = %s", action)]


def run(database, folder, *arguments):
    """Run a command with only the maintenance role's privileges."""
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_MAINTENANCE_DRILL_DSN": database.dsn}
    env |= {"SEAPOST_DATABASE_ROLE": "seapost_keeper", "SEAPOST_MAINTENANCE_ROLE": "seapost_keeper"}
    return seapost(*arguments, folder=folder, env=env | {"SEAPOST_MAINTENANCE_ARCHIVE_TO": str(folder / "old")})


def follow_runbook(number, database, folder, **variables):
    """Run one block of the runbook, in which every command must succeed."""
    section = (ROOT / "docs/operations/archives.md").read_text().partition("## A moved or lost archive")[2]
    for line in re.findall(r"```sh\n(.*?)```", section, re.DOTALL)[number].splitlines():
        done = run(database, folder, *shlex.split(Template(line).substitute(variables))[1:])
        assert done.code == ExitCode.DONE, done


@pytest.mark.parametrize("moment", ["between exports", "during an export"])
def test_a_copy_of_the_database_changes_no_file(database, database_server, tmp_path, monkeypatch, moment):
    """Both export to one location and end with complete archives of their own events."""
    with database.connect(autocommit=True) as connection:
        kernel = Kernel(connection)
        kernel.route()
        if moment == "between exports":
            assert archives.export(database, tmp_path) == []
        archives.finished(kernel, 3)
        kernel.append_new()  # only the copy will deliver it
        if moment == "during an export":
            with monkeypatch.context() as patched:
                patched.setattr(store, "definitions", None)
                with pytest.raises(TypeError):
                    archives.export(database, tmp_path)
    database.close()
    copy = database_server.copy(database)
    try:
        [first] = archives.export(database, tmp_path)
        written = files(tmp_path / first.source_id)
        archives.deliver(Kernel(copy.connect(autocommit=True)))
        [second] = archives.export(copy, tmp_path)
        verdicts = [archives.checked(tmp_path, one) for one in (first, second)]
        assert [(one.faults, one.events) for one in verdicts] == [([], 3), ([], 4)]
        after = files(tmp_path / first.source_id)
        assert after == written if moment == "between exports" else after.items() >= written.items()
    finally:
        database_server.drop(copy)


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("name", ["events-*", "definitions*", "manifest*"])
def test_a_purge_reads_its_archive_back(database, lean_kernel, tmp_path, name):
    """One changed bit after the approval stops the purge, also one that was interrupted before its drop."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    old_events.delivered(kernel, clock, 2)
    sealed = archive_all(database, kernel, clock, tmp_path)
    [file] = tmp_path.glob(f"*/{name}")
    intact = file.read_bytes()
    file.write_bytes(intact[:-3] + bytes([intact[-3] ^ 1]) + intact[-2:])
    refused = run(database, tmp_path, "retention", "apply")
    assert (refused.code, kernel.count("event")) == (ExitCode.PARTIAL, 2), refused
    assert f"write-off {sealed.source_id}" in " ".join(refused.stdout.split())
    run_id = kernel.value("select run_id from seapost.retention_runs where state = 'examined'")
    assert kernel.value("select seapost.retention_leave_v1(%s::int, 1000)", run_id)
    with pytest.raises(ArchiveUnreadable):
        purge(database)
    assert kernel.count("event_0001") == 2
    file.write_bytes(intact)
    assert purge(database).left == 2


async def test_runbook_for_a_moved_archive(database, lean_kernel, tmp_path):
    """A damaged or foreign copy is not recorded. After the move, purges and lookups use the new location."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    [sent] = old_events.delivered(kernel, clock, 1)
    name = archive_all(database, kernel, clock, tmp_path / "old").source_id
    forged = Folder(shutil.copytree(tmp_path / "old", tmp_path / "forged") / name)
    [file] = tmp_path.glob("forged/*/events-*")
    archives.rewrite(forged, file.name, lambda lines: lines * 2)
    with pytest.raises(ArchiveDiffers):
        custody.move(kernel.connection, forged, actor="ada")
    shutil.copytree(tmp_path / "old", tmp_path / "forged", dirs_exist_ok=True)
    file.unlink()
    assert run(database, tmp_path, "archive", "move", "forged").code == ExitCode.PARTIAL
    assert audited(kernel, "archive.move") == []

    (tmp_path / "old").rename(tmp_path / "cold")
    follow_runbook(0, database, tmp_path, NEW_URL="cold")
    assert audited(kernel, "archive.move") == [f"{name} to {tmp_path}/cold/{name} from {tmp_path}/old/{name}"]
    assert purge(database).left == 1
    assert (await Operator(database.dsn).event(builders.event_id_of(sent))).archive == f"{tmp_path}/cold/{name}"


@pytest.mark.scenario
async def test_runbook_for_a_lost_archive(database, lean_kernel, tmp_path):
    """An intact archive is not written off. The purge that was waiting goes on only with a new archive."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    sent = old_events.delivered(kernel, clock, 2)
    name = archive_all(database, kernel, clock, tmp_path / "old").source_id
    with pytest.raises(InvalidArgument, match="intact"):
        custody.write_off(kernel.connection, name, reason="typo", actor="ada")
    shutil.rmtree(tmp_path / "old")
    assert (run(database, tmp_path, "maintain").code, kernel.count("event")) == (ExitCode.PARTIAL, 2)
    with kernel.connection.transaction(force_rollback=True):
        custody.write_off(kernel.connection, name, reason="lost", actor="ada")
        assert not kernel.value("select seapost.retention_leave_v1(max(run_id), 1000) from seapost.retention_runs"
                                " where source_kind = 'event'")  # fmt: skip
    follow_runbook(1, database, tmp_path, ARCHIVE=name)
    assert audited(kernel, "archive.write_off") == [f"{name}: 0 events lost, 2 to export again: volume lost, INC-1241"]
    assert kernel.count("event") == 0
    assert (await Operator(database.dsn).event(builders.event_id_of(sent[0]))).event.event_envelope == sent[0]
    [again] = registered_archives(kernel.connection)
    assert list(again.envelopes()) == sent


async def test_purged_events_of_a_lost_archive_are_reported(database, lean_kernel, tmp_path):
    """They are never reported as unknown or complete. The others are exported again, and all return with the files."""
    kernel, clock, root = lean_kernel, Clock(lean_kernel.connection), tmp_path / "old"
    gone, held = sent = old_events.delivered(kernel, clock, 2)
    hold = "select seapost.retention_hold_v1('event', null, null, null, %s, null, 'case', 'ada')"
    hold_id = kernel.value(hold, builders.event_id_of(held))
    name = archive_all(database, kernel, clock, root).source_id
    assert purge(database).left == 1
    (root / name).rename(tmp_path / "found")
    done = run(database, tmp_path, "archive", "write-off", name, "--reason", "lost", "--json")
    assert (done.code, done.document["lost_events"], kernel.append(gone)) == (ExitCode.PARTIAL, 1, 0)
    with pytest.raises(ArchiveUnreadable):
        await Operator(database.dsn).event(builders.event_id_of(gone))
    with pytest.raises(ArchiveUnreadable):
        registered_archives(kernel.connection)

    kernel.run("select seapost.retention_release_v1(%s::int, 'settled', 'ada')", hold_id)
    clock.advance(30 * 86_400)
    with pytest.raises(EventsStay):
        purge(database)
    assert archive_all(database, kernel, clock, root).events == purge(database).left == 1
    custody.move(kernel.connection, Folder(tmp_path / "found"), actor="ada")
    [batch] = ArchiveSource(registered_archives(kernel.connection)).batches(UUID(int=0), 10)
    assert [one.envelope for one in batch] == sent


def test_verify_misses_a_registered_archive(database, lean_kernel, tmp_path):
    """The archives that are left do not make the location complete."""
    sealed = []
    for _ in range(2):
        archives.finished(lean_kernel, 1)
        sealed += archives.export(database, tmp_path / "old")
    shutil.rmtree(sealed[0].location)
    done = run(database, tmp_path, "archive", "verify", "old", "--registered", "--json")
    assert done.code == ExitCode.CHECK_FAILED
    assert [one["location"] for one in done.document if not one["is_complete"]] == [sealed[0].location]
