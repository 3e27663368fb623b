"""A deployment logs what it has changed, and nothing if it has changed nothing."""

import json

import pytest

import seapost
from seapost import runtime
from seapost.telemetry import logging
from seapost.telemetry.sink import SINK
from tests.kit import commands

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


@pytest.mark.slow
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
