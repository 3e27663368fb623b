"""A projection behind `seapost serve`, in a database of its own, keeps its order through a cutover under load."""

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from threading import Event

import pytest

import seapost
from seapost.database.installer import GuardLevel
from seapost.harness import free_port
from tests.fault.test_projection_history import expected_invoices
from tests.kit import commands
from tests.kit import dashboard as kit
from tests.kit.eventually import eventually
from tests.kit.seeds import new_seed
from tests.kit.tree import ROOT

APP = "tests.kit.dashboard"
SETTINGS = '[destinations.dashboard]\nurl = "http://127.0.0.1:{}"\nallow_networks = ["127.0.0.1"]\n'


def write(database, stop, choice):
    """Append until `stop`, with keys and without, and with revisions to pass over. Returns the number of events."""
    with database.connect(autocommit=True) as connection:
        n = 0
        while not stop.wait(0.01):
            key = {"key": choice.randrange(9), "revision": "next"} if choice.random() < 0.5 else {}
            if key and choice.random() < 0.3:
                with connection.transaction():
                    seapost.append(connection, kit.Noted(n=n), **key)
            kit.append(connection, [n], **key)
            n += 1
    return n


@pytest.mark.req("ORD-02")
@pytest.mark.scenario
@pytest.mark.timeout(400)
def test_both_versions_keep_the_order_through_a_cutover_and_a_rollback(database, database_server, tmp_path):
    """Two workers deliver, and events keep coming."""
    views, port, stop = database_server.create(GuardLevel.LEAN), free_port(), Event()
    keys = commands.seapost("init", "--keys", folder=tmp_path).stdout.splitlines()
    env = {name: value.strip("'\"") for name, _, value in (one.partition("=") for one in keys) if "SEAPOST_" in name}
    env |= {"PYTHONPATH": str(ROOT), "SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_CONSUMER_DSN": views.dsn}
    (tmp_path / "seapost.toml").write_text(SETTINGS.format(port))
    database.route(kit.application)

    def run(command, version):
        done = commands.seapost("projection", command, f"{APP}:{version}", "--consumer", folder=tmp_path, env=env)
        assert done.code == 0, done

    def apply(version, number):
        eventually(lambda: len(kit.journal(reader, version)) >= number, what=f"{number} events", deadline_seconds=90)

    run("cutover", "first")
    with views.connect(autocommit=True) as reader, ExitStack() as stack:
        for line in (("serve", f"{APP}:both", "--port", str(port)), ("dispatch",), ("dispatch",)):
            stack.enter_context(commands.Running(*line, folder=tmp_path, env=env))
        writing = stack.enter_context(ThreadPoolExecutor(1)).submit(write, database, stop, random.Random(new_seed()))
        stack.callback(stop.set)
        apply("1", 100)
        run("cutover", "second")
        apply("2", len(kit.journal(reader, "2")) + 200)
        run("rollback", "first")
        apply("1", len(kit.journal(reader, "1")) + 100)
        stop.set()
        numbers = list(range(writing.result()))
        for version in "12":
            apply(version, len(numbers))
            assert kit.journal(reader, version) == numbers
            assert kit.rows(reader, version)["invoice"] == expected_invoices(numbers)
    database_server.drop(views)
