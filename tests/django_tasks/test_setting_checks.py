"""No setting is silently ignored, and settings that do not need Seapost are left alone."""

import re

import pytest

SETTINGS = """
ENTRY = {"BACKEND": "seapost.django.tasks.SeapostBackend"}
TASKS, SEAPOST = {"default": ENTRY}, {}
"""
TASKS = """
from functools import wraps
from django.db import transaction
from django.tasks import task

def supplied(function):
    return wraps(function)(lambda: function(1))

@task
def bare(): ...
@task
def defaults(a=1, *rest, b=2, **more): ...
@task(takes_context=True)
def context_only(context): ...
@task
@supplied
def decorated(a): ...
@task
def needs_positional(a): ...
@task
async def needs_keyword(*, a): ...
@task(takes_context=True)
def needs_more(context, a): ...
@task
@transaction.atomic
def needs_in_atomic(a): ...
"""
OPTION = "TASKS['default']['OPTIONS']"
KEYS = {
    "QUEUE": "TASKS['default']['QUEUES']?",
    "SETTINGS": "SEAPOST['SETTINGS']?",
    "DATABASE": "SEAPOST['DATABASE']?",
    "DELETE_AFTER_DAYS": "SEAPOST['SETTINGS']['maintenance']['delete_after_days']?",
    "COLOUR": "Remove it.",
    "ENQUEUE_ON_COMMIT": "waits for its transaction to commit.",
}
RIGHT, WRONG = ["bare", "defaults", "context_only", "decorated"], re.findall(r"def (needs_\w+)", TASKS)


def scheduled(names):
    """The line of the settings that schedules these tasks."""
    return f"ENTRY['OPTIONS'] = {{'SCHEDULES': {dict.fromkeys((f'jobs.tasks.{one}' for one in names), '@daily')}}}\n"


def test_each_ignored_setting_gets_one_warning(site):
    """The command succeeds, and the hint has the right place."""
    more = f"""
ENTRY |= dict.fromkeys({[*KEYS]})
SEAPOST["SETTINGS"] = {{"destinations": {{"default": {{"max_attempts": 3}}}}, "database": {{"dsn": "dbname=x"}}}}
SEAPOST_LOG_ERROR_DETAILS = True
"""
    site.write(SETTINGS + scheduled(RIGHT + WRONG) + more, tasks=TASKS)
    output = site.manage("check")
    hints = dict(re.findall(r"\(seapost.W006\) (.*) is ignored.\n\tHINT: (.*)", output))
    expected = {f"TASKS['default'][{key!r}]": hint for key, hint in KEYS.items()} | {
        "SEAPOST['SETTINGS']['database']['dsn']": "SEAPOST['DATABASE'].",
        "The Django setting SEAPOST_LOG_ERROR_DETAILS": "SEAPOST['SETTINGS']['log']['error_details'].",
    }
    assert {place: hint[-len(expected.get(place, "")) :] for place, hint in hints.items()} == expected
    assert re.search(r"W007\) .* 'default', .*\n.*tasks-default", output)
    assert sorted(re.findall(r"W008\) .* calls jobs.tasks.(\w+)", output)) == sorted(WRONG)


def test_right_settings_get_no_warning(site):
    """Another backend's keys are its own."""
    more = """
ENTRY |= {"QUEUES": ["default"], "ENQUEUE_ON_COMMIT": True}
TASKS["other"] = {"BACKEND": "django.tasks.backends.dummy.DummyBackend", "ATOMIC_QUEUES": []}
SEAPOST["SETTINGS"] = {"destinations": {"tasks-default": {"max_attempts": 3}, "far": {"url": "https://far.invalid"}}}
import django
if django.VERSION < (6,):
    TASKS["other"]["BACKEND"] = "django_tasks.backends.dummy.DummyBackend"
"""
    site.write(SETTINGS + scheduled(RIGHT) + more, tasks=TASKS)
    assert "no issues" in site.manage("check")


@pytest.mark.scenario(cases=4)
@pytest.mark.parametrize(
    ("change", "place"),
    [
        ("SEAPOST['ATOMIC_QUEUES'] = ['default']", f"{OPTION}['ATOMIC_QUEUES']"),
        ("ENTRY['ATOMIC_QUEUES'] = ['default']", f"{OPTION}['ATOMIC_QUEUES']"),
        ("ENTRY['schedule'] = {}", f"{OPTION}['SCHEDULES']"),
        ("ENTRY['options'] = {}", OPTION),
        ("SEAPOST['DATABSE'] = 'default'", "SEAPOST['DATABASE']"),
        ("SEAPOST['SETTINGS'] = {'delete_after_days': 3}", "SEAPOST['SETTINGS']['maintenance']['delete_after_days']"),
        ("ENTRY['OPTIONS'] = {'QUEUES': ['default']}", "TASKS['default']['QUEUES']"),
        ("ENTRY['OPTIONS'] = {'DATABASE': 'default'}", "SEAPOST['DATABASE']"),
    ],
)
def test_a_refused_key_is_led_to_its_place(site, change, place):
    """A project would run without the option, so it does not start."""
    site.write(SETTINGS + change)
    output = site.manage("check", code=1)
    assert f"Did you mean {place}?" in output
    assert "valid dictionary" not in output


def test_true_for_a_number_is_a_warning(site):
    """Such a project starts."""
    options = "ENTRY['OPTIONS'] = {'MAX_ATTEMPTS': True, 'CONCURRENCY': {'default': True}, 'TIMEOUT_SECONDS': 1}\n"
    site.write(SETTINGS + options + "SEAPOST['SETTINGS'] = {'maintenance': {'delete_after_days': True}}")
    output = site.manage("check")
    assert sorted(re.findall(r"W009\) .*'(\w+)'\] must be", output)) == ["CONCURRENCY", "MAX_ATTEMPTS"]
    assert "maintenance.delete_after_days: must be a number; True is read as 1" in output


def test_the_worker_prints_the_warnings(site):
    """It goes on after the checks, and ends here only at the unknown destination."""
    site.write(SETTINGS + scheduled(WRONG[:1]) + "ENTRY['COLOUR'] = 'blue'", tasks=TASKS)
    output = site.manage("seapost_worker", "--destination=unknown", code=1)
    assert re.findall(r"seapost\.W\d+|destinations.unknown.url", output) == [
        "seapost.W006",
        "seapost.W008",
        "destinations.unknown.url",
    ]


@pytest.mark.scenario
@pytest.mark.req("RET-05")
def test_deletion_beside_a_projection_gets_one_warning(site):
    """After the code's rollback, only the database can tell."""
    deleting = SETTINGS + "SEAPOST['SETTINGS'] = {'maintenance': {'delete_after_days': 30}}"
    projection = "import seapost\ntotals = seapost.Projection('totals', '1', tables=('public.totals',))"

    def warnings(settings, code):
        site.write(settings, inbox=code)
        return site.manage("check", "--database", "default").count("W011")

    assert [warnings(deleting, ""), warnings(deleting, projection)] == [0, 1]
    site.database.connect(autocommit=True).execute(
        "select seapost.projection_register_v2('totals', '1', '{}', '{}', '{}', '{}', 'views@totals@1', 'tester')"
    )
    assert [warnings(deleting, ""), warnings(deleting, projection), warnings(SETTINGS, "")] == [1, 1, 0]
