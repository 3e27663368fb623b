"""If Django, Celery or Kombu renames a private name, Seapost raises or falls back."""

import pytest

from tests.django_tasks.test_celery_brokers import IMPATIENT, QUICKLY, drained, rabbit, status_with, write
from tests.django_tasks.test_celery_relay import APP, SETTINGS, TASKS
from tests.django_tasks.test_celery_workers import ENQUEUE
from tests.kit.eventually import eventually_row

__all__ = ["rabbit"]

RENAME = """
import sys
from importlib.machinery import PathFinder, SourceFileLoader

class Renaming(SourceFileLoader):
    def get_code(self, name):
        return compile(self.get_source(name).replace({old!r}, {old!r} + "_renamed"), self.path, "exec")

    @staticmethod
    def find_spec(name, path, target=None):
        if name in {modules!r} and (spec := PathFinder.find_spec(name, path)):
            spec.loader = Renaming(name, spec.origin)
            return spec

assert not sys.modules.keys() & {modules!r}
sys.meta_path.insert(0, Renaming)
"""
IN_A_TEST = """
from django.test import TestCase
from jobs.tasks import *
from seapost.django.testing import run_until_idle

class Relayed(TestCase):
    def test_the_task_runs_here(self):
        note.delay("ran", "here")
        run_until_idle()
        self.assertEqual(open("ran").read(), "here\\n")
"""
RESULT = "result = local.enqueue('ran', 42)\nresult.refresh()"
MEMORY = "CELERY_BROKER_URL = 'memory://'\n"


def renaming(old, *modules):
    """Settings that rename it throughout these modules."""
    return RENAME.format(old=old, modules={*modules})


@pytest.mark.scenario
@pytest.mark.req("DJG-05")
@pytest.mark.parametrize("name", ["_TestState", pytest.param("saved_data", marks=pytest.mark.scenario)])
def test_a_test_still_publishes_nothing(site, name):
    """`run_until_idle` runs the task."""
    site.write(renaming(name, "django.test.utils") + SETTINGS + MEMORY, __init__=APP, tasks=TASKS, tests=IN_A_TEST)
    assert "Ran 1 test" in site.manage("test", "jobs")


@pytest.mark.req("DJG-01")
def test_a_result_raises_instead_of_losing_its_value(site):
    """The error has the name."""
    settings = renaming("_return_value", "django.tasks.base", "django_tasks.base") + SETTINGS + MEMORY
    site.write(settings, __init__=APP, tasks=TASKS)
    assert "has no attribute '_return_value'" in site.manage("shell", "-c", ENQUEUE + RESULT, code=1)


@pytest.mark.req("DJG-05")
@pytest.mark.scenario
def test_the_relay_finds_the_current_app_in_any_thread(site):
    """Celery no longer lists its apps."""
    site.write(SETTINGS + MEMORY, __init__=APP + "import celery._state\ndel celery._state._get_active_apps\n")
    script = """
from concurrent.futures import ThreadPoolExecutor
from django.core.management import call_command
from jobs import app
from seapost.django._celery.discovery import relaying_app
call_command("check")
assert ThreadPoolExecutor().submit(relaying_app).result() is app
"""
    assert "no issues" in site.manage("shell", "-c", script)


@pytest.mark.req("DJG-05")
@pytest.mark.scenario
def test_the_relay_blames_itself_and_not_the_broker(site):
    """Its tasks are kept."""
    write(site, "memory://", IMPATIENT)
    site.manage("shell", "-c", ENQUEUE + "note.apply_async(['sent'], ignore_result=True)")
    (site.folder / "jobs" / "outbox.py").write_text(QUICKLY + "del broker.virtual.Channel._lookup\n")
    with site.worker() as worker:
        text = status_with(site, "(_lookup is missing)") + worker.logged("celery.broker_failed")["advice"]
    assert (text.count("Seapost's relay does not work with Kombu"), "unreachable" in text) == (2, False)


@pytest.mark.req("DJG-05")
@pytest.mark.scenario
def test_a_closed_channel_repeats_no_neighbour(site, rabbit):
    """A batch could no longer catch the close, so its messages go one at a time."""
    url = f"amqp://ada:hunter2@127.0.0.1:{rabbit[1]}//"
    queue = write(site, url, IMPATIENT)
    calls = "for n in range(200): note.apply_async([n], **{} if n % 10 else dict(exchange='later', routing_key='a'))"
    site.manage("shell", "-c", ENQUEUE + calls)
    settings = site.folder / "site_settings.py"
    settings.write_text(renaming("_on_close", "amqp.channel") + settings.read_text())
    with site.worker():
        published = "select 1 from seapost.outbox_deliveries having count(delivered_at) = 180"
        eventually_row(site.database.connect(autocommit=True), published, deadline_seconds=90)
    assert sorted(one.payload[0][0] for one in drained(url, queue)) == [one for one in range(200) if one % 10]
