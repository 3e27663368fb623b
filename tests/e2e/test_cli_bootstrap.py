"""`seapost bootstrap` as its user meets it: what it prints, what it refuses, and the exit codes."""

from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest

from seapost.contracts.canonical import encode
from seapost.runtime.cli.exit_codes import ExitCode
from tests.bootstrap import scene
from tests.bootstrap.legacy import DECLARATION, DECLARED
from tests.bootstrap.scene import GOOD, write
from tests.kit.commands import Finished, seapost
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel


class _Owner:
    """Somebody with an old outbox, at his terminal."""

    def __init__(self, database: TestDatabase, folder: Path) -> None:
        self.kernel: Kernel = scene.prepare(database)
        self._folder = folder
        self._env = {"SEAPOST_DATABASE_DSN": database.dsn}
        (folder / "declared.py").write_text(DECLARATION, encoding="utf-8")

    def run(self, *arguments: str, role: str = "seapost_keeper") -> Finished:
        return seapost(*arguments, folder=self._folder, env={**self._env, "SEAPOST_DATABASE_ROLE": role})

    def done(self, *arguments: str, role: str = "seapost_keeper") -> Any:  # noqa: ANN401 - JSON of the command
        finished = self.run(*arguments, "--json", role=role)
        assert finished.code == ExitCode.DONE, finished
        return finished.document


@pytest.fixture
def owner(database: TestDatabase, tmp_path: Path) -> _Owner:
    """Give an owner whose old outbox has one event and two rows that are none."""
    found = _Owner(database, tmp_path)
    write(found.kernel, GOOD)
    found.kernel.run("insert into public.old_outbox (id, kind, version) values (2, 'lost', '1'), (3, 'placed', '1')")
    return found


@pytest.mark.req("BOOT-06", "BOOT-08", "RTY-05", "MET-02", "AMB-02", "REF-56")
def test_from_the_plan_to_the_evidence(owner: _Owner) -> None:
    """The plan changes nothing and says what the run then does; what was set aside is listed and counted everywhere."""
    planned = owner.done("bootstrap", "plan", DECLARED)
    counts = {"envelope_damaged": 1, "schema_unsupported": 1, "taken": 1}
    assert (planned["rows"], planned["counts"]) == (3, counts)
    assert [one["key"] for one in planned["examples"]] == ["2", "3"]
    assert owner.kernel.count("bootstrap") == owner.kernel.count("event") == 0

    ended = owner.done("bootstrap", "run", DECLARED, "--finish")
    assert (ended["rows"], ended["set_aside"], ended["passed"], ended["left"]) == (3, 2, 1, 0)
    (status,) = owner.done("bootstrap", "status")
    assert status["counts"] == counts
    evidence = owner.done("bootstrap", "evidence", "old-outbox")
    assert evidence == ended["evidence"]
    assert status["evidenceSha256"] == sha256(encode(evidence)).hexdigest()

    listed = owner.done("quarantine", "rows", role="seapost_operator")["rows"]
    assert [(one["legacyKey"], one["classification"]) for one in listed] == [
        ("2", "schema_unsupported"),
        ("3", "envelope_damaged"),
    ]
    first = owner.done("quarantine", "rows", "--limit", "1", role="seapost_operator")
    following = owner.done("quarantine", "rows", "--after", first["next"], role="seapost_operator")
    assert first["rows"] + following["rows"] == listed
    assert owner.done("quarantine", "list", role="seapost_operator")["legacyRows"] == {"old-outbox": 2}
    assert owner.done("status", role="seapost_operator")["legacyRowsQuarantined"] == {"old-outbox": 2}


@pytest.mark.parametrize(
    ("arguments", "code", "words"),
    [
        (("run", "declared:Event"), ExitCode.SETTING, "must be a LegacyOutbox, not the class Event"),
        (("run", DECLARED, "--rate", "0"), ExitCode.SETTING, "rate: must be above 0"),
        (("run", DECLARED, "--set-aside-max", "1"), ExitCode.SETTING, "2 rows would be quarantined permanently"),
        (("evidence", "old-outbox"), ExitCode.NOT_FOUND, "old-outbox has no verification report"),
    ],
)
def test_a_refusal_says_why(owner: _Owner, arguments: tuple[str, ...], code: ExitCode, words: str) -> None:
    """One line, its own exit code, and nothing is stored."""
    finished = owner.run("bootstrap", *arguments)
    assert finished.code == code
    assert words in finished.stdout + finished.stderr
    assert owner.kernel.count("event") == owner.kernel.count("bootstrap_row") == 0


def test_a_table_that_does_not_fit_is_named(owner: _Owner) -> None:
    """A missing table, column or unique key is found before any row is read."""
    owner.kernel.run("alter table public.old_outbox drop constraint old_outbox_pkey")
    owner.kernel.run("insert into public.old_outbox (id) values (3)")
    assert "old_outbox.id has null or duplicate values" in owner.run("bootstrap", "plan", DECLARED).stderr
    owner.kernel.run("alter table public.old_outbox drop column body")
    assert "has no column body" in owner.run("bootstrap", "plan", DECLARED).stderr
    owner.kernel.run("drop table public.old_outbox")
    assert "public.old_outbox does not exist" in owner.run("bootstrap", "plan", DECLARED).stderr
