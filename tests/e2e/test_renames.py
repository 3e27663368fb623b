"""Django's `migrate` and `seapost dev` apply routes too, so they report and refuse renames."""

import pytest

from tests.e2e.test_django_app import MANAGE
from tests.kit.commands import Running, forked

MODULE = """
import seapost

class Changed(seapost.Event, type="crate.changed@1"):
    pass

application = seapost.Application({})
application.route(Changed, "search")
inbox = seapost.Inbox("search")
inbox.consumer(Changed)(lambda transaction, event: None)
"""
SETTINGS = "from examples.django_shop.settings import *\nINSTALLED_APPS += ['crates']"


@pytest.fixture
def module(database, tmp_path):
    """The file of an application that has appended as `shop`."""
    exec(MODULE.format('"shop"'), names := {})  # noqa: S102 - the text above
    database.route(names["application"])
    with database.connect() as connection:
        names["seapost"].append(connection, names["Changed"](), key="c1", revision="next")
    (tmp_path / "crates").mkdir()
    (tmp_path / "crates" / "__init__.py").touch()
    return tmp_path / "crates" / "outbox.py"


def test_migrate_fails_until_the_producer_name_is_kept(database, module, tmp_path):
    """It then succeeds, and names the remaining step."""
    (tmp_path / "site_settings.py").write_text(SETTINGS)
    env = {"DJANGO_SHOP_DSN": database.dsn, "DJANGO_SETTINGS_MODULE": "site_settings"}
    for arguments, code, text in (
        ('"store"', 1, "CommandError: Refused a possible rename of producer shop to store"),
        ('"store", producer="shop"', 0, "possible rename of application shop to store"),
    ):
        module.write_text(MODULE.format(arguments))
        done = forked(["-c", MANAGE, "migrate"], folder=tmp_path, env=env)
        assert (done.code, text in done.stdout + done.stderr) == (code, True), done.stdout + done.stderr


@pytest.mark.scenario
def test_dev_waits_until_the_producer_name_is_kept(database, module):
    """It starts after the edit that it asked for."""
    module.write_text(MODULE.format('"store"'))
    with Running("dev", module.name, "--no-console", "--dsn", database.dsn, folder=module.parent) as dev:
        dev.printed(lambda line: line.startswith("Waiting"))
        module.write_text(MODULE.format('"store", producer="shop"'))
        dev.printed(lambda line: line.startswith("Ready"))
        assert 'set producer="shop" on Changed' in "".join(dev.stderr)
