"""A Django project whose router keeps models in a second database."""

import pytest

from tests.e2e.test_django_app import manage

__all__ = ["manage"]

SETTINGS = """
DATABASES["billing"] = DATABASES["default"] | {{"NAME": {name!r}}}

class Router:
    def db_for_write(self, model, **hints):
        return "billing" if model.__name__ in {models!r} else None

DATABASE_ROUTERS = [Router()]
"""
PROGRAM = """
from django.db import connections
from django.db.transaction import atomic
from examples.django_shop.outbox import OrderPlaced
from seapost.adapters.django import DjangoTransactions, append
from seapost.errors import AppendOutsideTransaction

def change(alias):
    connections[alias].cursor().execute("create temporary table if not exists t (n int); insert into t values (1)")

def attempt(key, **options):
    try:
        append(OrderPlaced(order_id=key, cents=1), key=key, revision=1, **options)
    except AppendOutsideTransaction as error:
        print(key, "refused:", error)
"""
SPLIT = """
with atomic():
    change("billing")
    attempt("logged")
    attempt("declared", using="default")
with atomic():
    attempt("alone")
with atomic("billing"):
    change("billing")
    with atomic():
        attempt("nested")
    attempt("unopened")
with atomic():
    change("billing")
    change("default")
    attempt("both")
"""
FOLLOWED = """
with atomic("billing"):
    change("billing")
    attempt("routed")
if connections["default"].vendor == "postgresql":
    with atomic(), atomic("billing"):
        attempt("both open")
print("inbox in", DjangoTransactions().using)
"""
ALL = ["Customer", "Order", "Invoice"]
KEYS = "select aggregate_id from seapost.outbox_events order by event_id"


def test_an_append_needs_only_an_open_transaction_in_its_own_database(database, empty_database, manage):
    """A write to another database may be a log row, so only the system check mentions it."""
    settings = SETTINGS.format(name=empty_database.name, models=["Invoice"])
    manage(database.dsn, "migrate", settings=settings)
    warning = manage(database.dsn, "check", settings=settings)
    assert "seapost.W005) A router writes examples.django_shop.models.Invoice to 'billing'" in warning
    output = manage(database.dsn, "shell", "-c", PROGRAM + SPLIT, settings=settings)
    assert "unopened refused: Append and cancel need an open transaction" in output
    stored = [key for (key,) in database.connect().execute(KEYS)]
    assert stored == ["logged", "declared", "alone", "nested", "both"]


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("choice", ["SEAPOST = {'DATABASE': 'billing'}", "DATABASES['default'] = {}"])
def test_appends_and_inboxes_follow_a_router_that_has_all_models(database, empty_database, manage, choice):
    """Seapost never leaves a usable `default` by itself, because that may hold events; the check says how to move."""
    settings = SETTINGS.format(name=database.name, models=ALL)
    assert "Set SEAPOST = {'DATABASE': 'billing'}" in manage(empty_database.dsn, "check", settings=settings)
    settings += choice
    assert "seapost." not in manage(empty_database.dsn, "check", settings=settings)
    manage(empty_database.dsn, "migrate", "--database=billing", settings=settings)
    output = manage(empty_database.dsn, "shell", "-c", PROGRAM + FOLLOWED, settings=settings)
    assert ("inbox in billing" in output, "refused" in output) == (True, False)
    assert database.connect().execute(KEYS).fetchall() == [("routed",), ("both open",)][: 1 + ("SEAPOST" in choice)]


def test_a_plain_migrate_says_that_it_left_out_seaposts_database(database, empty_database, manage):
    """Sessions in `default` do not keep receipts and appends from following the other models."""
    settings = SETTINGS.format(name=database.name, models=ALL)
    settings += "INSTALLED_APPS += ['django.contrib.sessions']; SEAPOST = {'DATABASE': 'billing'}"
    output = manage(empty_database.dsn, "migrate", settings=settings)
    assert "did NOT update Seapost's schema or routes" in output
    assert output.endswith("manage.py migrate --database billing\n")
    output = manage(empty_database.dsn, "migrate", "--database=billing", settings=settings)
    assert ("added the route" in output, "WARNING" in output) == (True, False)
    assert "inbox in billing" in manage(empty_database.dsn, "shell", "-c", PROGRAM + FOLLOWED, settings=settings)
    assert database.connect().execute(KEYS).fetchall() == [("routed",), ("both open",)]
