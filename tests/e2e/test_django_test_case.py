"""A Django `TestCase` runs real handlers, and refuses the appends that production refuses."""

from tests.e2e.test_django_app import manage

__all__ = ["manage"]

INBOX = """
import seapost
from django.db import transaction
from contextvars import ContextVar
from examples.django_shop.models import Invoice
from seapost.adapters.django import DjangoTransactions, append

class Said(seapost.Event, type="word.said@1"):
    word: str

class Counted(seapost.Event, type="word.counted@1"):
    n: int

class Relayed(seapost.Event, type="word.relayed@1"):
    word: str

words, shop, seen = seapost.Inbox("words", transactions=DjangoTransactions()), seapost.Application("words"), []
for kind in (Said, Counted, Relayed):
    shop.route(kind, words)
shop.periodic("count", "@daily", lambda tick: Counted(n=Invoice.objects.count()))

def say(word):
    append(Said(word=word))

@words.consumer(Said)
def store(connection, event):
    (word := ContextVar("word")).set(event.word)
    transaction.on_commit(lambda: seen.append(word.get()))
    Invoice.objects.create(order_id=event.word, cents=1)
    if event.word == "fails":
        raise KeyError
    if event.word == "good":
        say("next")

@words.effect(Counted)
async def count(event):
    seen.append((event.n, await Invoice.objects.acount()))

@words.effect(Relayed)
def relay(event):
    Invoice.objects.create(order_id="bad", cents=-1) if event.word == "bad" else say(event.word)
"""
URLS = """
from django.db.transaction import atomic
from django.http import HttpResponse, StreamingHttpResponse
from django.urls import path
from words.inbox import say

view, stream = lambda request: HttpResponse(say("a")), lambda request: StreamingHttpResponse(map(say, "a"))
urlpatterns = [path("bare", view), path("atomic", atomic(view)), path("streaming", atomic(stream))]
"""
TESTS = """
from functools import partial
from unittest.mock import patch
from asgiref.sync import sync_to_async
from django.db import connection, transaction
from django.test import TestCase
from seapost.django.testing import run_until_idle
from seapost.errors import AppendOutsideTransaction
from words.inbox import *

class Words(TestCase):
    def setUp(self):
        seen.clear()

    def test_handlers(self):
        for word in ("good", "fails"):
            append(Said(word=word))
        append(Relayed(word="bad"))
        with self.captureOnCommitCallbacks(execute=True):
            drained = run_until_idle()
        self.assertEqual((drained.acknowledged, drained.waiting, seen), (2, 2, ["good", "next"]))
        self.assertCountEqual(Invoice.objects.values_list("order_id", flat=True), seen)

    def test_ticks_and_async_effects_see_the_rows(self):
        Invoice.objects.create(order_id="a", cents=1)
        run_until_idle(advance="tick")
        self.assertEqual(seen, [(1, 1)])

    def test_the_blocks_of_a_test_do_not_count(self):
        with self.assertWarnsRegex(UserWarning, "words.inbox.say has only") as warned:
            say("directly")
        self.assertTrue(warned.filename.endswith("words/inbox.py"))
        with self.assertRaises(AppendOutsideTransaction), self.captureOnCommitCallbacks(execute=True):
            transaction.on_commit(partial(say, "after the commit"))
        with transaction.atomic():
            say("in a block")
        with patch.dict(connection.settings_dict, ATOMIC_REQUESTS=True):
            say("as in a view")
            append(Relayed(word="from an effect"))
            self.assertEqual(run_until_idle().waiting, 1)
        self.assertEqual(seen, ["directly", "in a block", "as in a view"])

    def test_a_request_needs_its_own_block(self):
        for url in ("/bare", "/streaming"):
            with self.assertRaisesRegex(AppendOutsideTransaction, "TestCase does not count"):
                self.client.get(url).getvalue()
        self.assertEqual(self.client.get("/atomic").status_code, 200)

    async def test_so_does_an_asynchronous_one(self):
        with self.assertRaises(AppendOutsideTransaction):
            await self.async_client.get("/bare")
        self.assertEqual((await self.async_client.get("/atomic")).status_code, 200)
        with self.assertWarns(UserWarning):
            await sync_to_async(say)("directly")
"""


def test_a_test_case_runs_handlers_and_tells_the_truth(empty_database, manage, tmp_path):
    """With commit callbacks, follow-up events, failures, ticks and the async ORM."""
    (tmp_path / "words").mkdir()
    for name, text in {"__init__": "", "inbox": INBOX, "urls": URLS, "tests": TESTS}.items():
        (tmp_path / "words" / f"{name}.py").write_text(text)
    settings = "INSTALLED_APPS += ['words']; ROOT_URLCONF = 'words.urls'; MIDDLEWARE = []"
    assert "Ran 5 tests" in manage(empty_database.dsn, "test", "words", settings=settings)
