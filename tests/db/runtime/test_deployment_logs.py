"""A deployment logs what it has changed, and nothing if it has changed nothing."""

import json
import os
import pty
import subprocess
from contextlib import suppress

import pytest

import seapost
from seapost import runtime
from seapost.telemetry import logging
from seapost.telemetry.sink import SINK
from tests.kit import commands
from tests.kit.eventually import eventually

SHOP = """
import seapost

class Placed(seapost.Event, type="order.placed@1"):
    number: int

shop = seapost.Application("shop")
shop.route(Placed, *{})
"""
MIGRATED, ACTIVATED = "installer.migrated", "routes.activated"


class Shipped(seapost.Event, type="deployment.shipped@1"):
    """Any event."""


def records(text):
    """The log's records."""
    return [json.loads(line) for line in text.splitlines() if line.startswith("{")]


@pytest.mark.slow
def test_the_functions_log_their_changes(empty_database, capsys):
    """The records have the numbers and versions that the database has."""
    logging.configure()
    shop, dsn = seapost.Application("shop"), empty_database.dsn
    shop.route(Shipped, "billing")
    for dry_run in (True, False, False):
        runtime.migrate(dsn, applications=[shop], dry_run=dry_run)
    wider = seapost.Application("shop")
    wider.route(Shipped, "billing", "mail")
    for _ in range(2):
        runtime.apply_routes(wider, dsn)
    SINK.flush()

    migrated, first, second = records(capsys.readouterr().err)
    assert [one["event"] for one in (migrated, first, second)] == [MIGRATED, ACTIVATED, ACTIVATED]
    assert migrated["number_before"] == 0 < migrated["number_after"]
    versions = "select delivery_set_version from seapost.delivery_set_versions order by activated_at"
    stored = [one for (one,) in empty_database.connect(autocommit=True).execute(versions)]
    assert [second["previous_version"], second["version"]] == stored
    assert first["version"] == stored[0]


@pytest.mark.scenario
def test_the_commands_log_their_changes(empty_database, tmp_path):
    """Registering a delivery set does not activate it."""
    for line, destinations, expected in [
        ("migrate --app shop:shop", ["billing"], [MIGRATED, ACTIVATED]),
        ("migrate --app shop:shop", ["billing"], []),
        ("routes apply shop:shop --register-only", ["billing", "mail"], []),
        ("routes apply shop:shop", ["billing", "mail"], [ACTIVATED]),
    ]:
        (tmp_path / "shop.py").write_text(SHOP.format(destinations), encoding="utf-8")
        done = commands.seapost(*line.split(), "--dsn", empty_database.dsn, folder=tmp_path)
        assert (done.code, [one["event"] for one in records(done.stderr)]) == (0, expected), done.stderr


def in_terminal(folder, *arguments):
    """What a command prints on a terminal."""
    ours, theirs = pty.openpty()
    with subprocess.Popen(
        [commands.PROGRAM, *arguments], cwd=folder, env=commands.environment(), stdout=theirs, stderr=theirs
    ) as process:
        os.close(theirs)
        printed = b""
        with suppress(OSError), os.fdopen(ours, "rb", buffering=0) as terminal:  # Linux ends it with EIO
            while part := terminal.read(65_536):
                printed += part
    assert process.returncode == 0, printed
    return printed.decode()


@pytest.mark.scenario
def test_a_terminal_gets_the_commands_sentences_and_no_record(empty_database, tmp_path):
    """The sentences say the same."""
    (tmp_path / "shop.py").write_text(SHOP.format(["billing"]), encoding="utf-8")
    printed = in_terminal(tmp_path, "migrate", "--app", "shop:shop", "--dsn", empty_database.dsn)
    assert "+ route" in printed
    assert MIGRATED not in printed
    assert ACTIVATED not in printed


def test_a_terminal_gets_a_warning_as_text_without_the_exceptions_message(capsys):
    """That may be application data."""
    logging.use_terminal()
    logging.get_logger("seapost").warning("inbox.batch_split", events=2, exc_info=KeyError("private"))
    logging.configure()
    assert capsys.readouterr().err == "warning: inbox.batch_split events=2 error_type=builtins.KeyError\n"


@pytest.mark.scenario
def test_the_development_server_prints_no_record(empty_database, tmp_path):
    """Not even of its migration, wherever standard error leads."""
    (tmp_path / "jobs.py").write_text("import seapost\njobs = seapost.Queue()\njobs.task(name='idle')(lambda: None)")
    arguments = "dev", "jobs.py", "--no-reload", "--no-console", "--dsn", empty_database.dsn
    with commands.Running(*arguments, folder=tmp_path) as server:
        eventually(lambda: any("Ready" in line for line in server.stdout), deadline_seconds=60)
        assert server.stderr == []
