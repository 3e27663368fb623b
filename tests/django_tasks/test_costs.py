"""What Seapost costs a Django project outside its workers, in statements and connections."""

import pytest

SETTINGS = """
TASKS = {"default": {"BACKEND": "seapost.django.tasks.SeapostBackend", "QUEUES": ["default", "mail", "reports"],
                     "OPTIONS": {"SCHEDULES": {"jobs.tasks.export": {"CRON": "0 0 1 1 *"}}}}}
"""
TASKS = "from django.tasks import task\n@task\ndef export(number=0):\n    return number\n"
FLUSHES = """
from unittest.mock import patch
import seapost
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.test import TransactionTestCase, override_settings
from jobs.tasks import export
from seapost.django import deploy, project
from seapost.django.tasks import unique
from seapost.django.testing import run_until_idle
from seapost.runtime import apply_routes
from seapost.runtime.workers import assembly
from seapost.testing import isolation

class Sold(seapost.Event, type="thing.sold@1"):
    number: int

def column(query):
    with connection.cursor() as cursor:
        cursor.execute(query)
        return sorted(row[0] for row in cursor.fetchall())

def is_queue(inbox):
    return inbox.destination.startswith("tasks-")

def queues():
    active = column("select destination from seapost.delivery_set_members where status = 'active'")
    return [one for one in active if one.startswith(("tasks", "books"))]

class Costs(TransactionTestCase):
    def flush(self):
        with patch.object(deploy, "_apply_routes", wraps=deploy._apply_routes) as applying:
            call_command("flush", interactive=False, verbosity=0)
        for table in ("event", "delivery_ready", "inbox_receipt", "task_result", "named_event"):
            self.assertEqual(column(f"select count(*) from seapost.{table}"), [0])
        return applying.call_count

    def test_a_flush_applies_the_routes_only_after_a_change(self):
        self.flush()
        usual = queues()
        self.assertEqual((self.flush(), queues()), (0, ["tasks-default", "tasks-mail", "tasks-reports"]))
        unique(export, 1).enqueue(1), run_until_idle(), export.enqueue(2)
        self.assertEqual(self.flush(), 0)
        other = seapost.Application("other")
        other.route(Sold, "books")
        apply_routes(other, settings=project.settings())
        self.assertEqual((self.flush(), queues()), (1, usual))
        with override_settings(TASKS={"default": settings.TASKS["default"] | {"QUEUES": ["default"]}}):
            self.assertEqual((self.flush(), queues()), (1, ["tasks-default"]))
        self.assertEqual((self.flush(), queues(), self.flush()), (1, usual, 0))
        self.assertEqual((run_until_idle(advance="tick").acknowledged, self.flush()), (1, 1))

    def test_a_run_that_has_become_due_is_not_left_to_the_next_test(self):
        def late():
            applied = apply()
            column("update seapost.schedule set next_at = now() returning 1")
            return applied

        column("update seapost.schedule set ticks = 1 returning 1")
        apply = deploy._apply_routes
        with patch.object(deploy, "_apply_routes", late):
            self.flush()
        self.assertEqual((self.flush(), column("select next_at > now() from seapost.schedule")), (1, [True]))

    def test_only_a_queue_with_jobs_connects(self):
        def connections(*names):
            for name in names:
                export.using(queue_name=name).enqueue()
            with patch.object(assembly, "opened_inboxes", wraps=assembly.opened_inboxes) as opening:
                with patch.object(isolation, "_appears", wraps=isolation._appears) as probing:
                    self.assertEqual(run_until_idle().acknowledged, len(names))
            opened = [call.args[0][0].destination for call in opening.call_args_list]
            return [one for one in opened if one.startswith("tasks-")], probing.call_count - others

        others = 0
        opened, others = connections()
        self.assertEqual((opened, others), ([], len([one for one in project.discover().inboxes if not is_queue(one)])))
        self.assertEqual(connections("mail", "mail"), (["tasks-mail"], 1))

    def test_a_unique_job_takes_one_statement(self):
        export.enqueue(0)
        with self.assertNumQueries(1):  # it would count BEGIN and COMMIT
            first = unique(export, 7).enqueue(1)
        with self.assertNumQueries(1), self.assertRaises(seapost.AlreadyEnqueued) as caught:
            unique(export, 7).enqueue(2)
        self.assertEqual(str(caught.exception.event_id), first.id)
        self.assertEqual(column("select count(*) from seapost.event"), [2])
"""


@pytest.mark.slow
@pytest.mark.req("DJG-07")
def test_a_project_s_own_tests(site):
    """Each starts with the project's routes, and without the jobs of another."""
    site.write(SETTINGS, tasks=TASKS, tests=FLUSHES)
    assert "Ran 4 tests" in site.manage("test", "jobs", "--noinput")
