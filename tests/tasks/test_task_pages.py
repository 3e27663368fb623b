"""The tabs "Queue" of the front page and of the part Tasks do what their pages say.

The examples of long tasks, timeouts, limits and groups run beside the tests of those features.
"""

import re
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import DEFAULT, Mock, patch

import pytest
from sqlalchemy import Integer, Text
from sqlalchemy.orm import DeclarativeBase, mapped_column

import seapost
from seapost.testing import run_until_idle
from tests.kit.documents import ROOT, PageRun

TASKS = sorted(ROOT.glob("docs/tasks/*.md"))


class Base(DeclarativeBase):
    """Of the mapped classes."""


class User(Base):
    """Gets the mail."""

    __tablename__ = "users"
    id = mapped_column(Integer, primary_key=True)
    email = mapped_column(Text)


class Credit(Base):
    """What the atomic task writes."""

    __tablename__ = "credits"
    user_id = mapped_column(Integer, primary_key=True)
    cents = mapped_column(Integer)


@pytest.fixture
def session(sessions):
    """That of a view."""
    Base.metadata.create_all(sessions.kw["bind"])
    with sessions() as opened:
        yield opened


@pytest.fixture
def load(database, sessions, tmp_path):
    """Gives the names of a page, with mocks of what it leaves to the reader, and `run` to run its jobs."""

    def names_of(page):
        names = {name: Mock() for name in ("send_mail", "notify", "upload_csv", "payments", "delete_old_exports")}
        names |= {"jobs": seapost.Queue(), "sessions": sessions, "User": User, "Credit": Credit}
        with PageRun(ROOT / "docs" / page, tmp_path, names=names, tab="Queue") as run:
            run.run()
        queues = [one for one in names.values() if isinstance(one, seapost.Queue)]
        for queue in queues:
            database.route(queue)
        return SimpleNamespace(**names, run=lambda **options: run_until_idle(database, *queues, **options))

    return names_of


@pytest.mark.parametrize("page", ["index.md", "tasks/define.md"])
def test_a_sign_up_sends_its_mail(load, session, page):
    """The example commits by itself."""
    names = load(page)
    names.sign_up(session, "ada@example.com")
    names.run()
    names.send_mail.assert_called_once_with("ada@example.com", "Welcome", "Thank you for signing up.")


def test_attempts_share_an_idempotency_key_and_another_queue_runs(load, session):
    """The first attempt fails."""
    page = load("tasks/define.md")
    page.payments.charge.side_effect = [OSError, None]
    page.charge.enqueue(session, 17)
    page.build_report.enqueue(session, "May")
    session.commit()
    assert page.run().acknowledged == 2
    first, second = page.payments.charge.call_args_list
    assert first == second


@pytest.mark.parametrize(
    ("error", "attempts", "quarantined"), [(OSError, 5, 1), (seapost.Reject("no"), 1, 1), (seapost.Retire("no"), 1, 0)]
)
def test_the_failure_task_follows_the_last_attempt(load, session, error, attempts, quarantined):
    """Also after the exceptions that end a job at once."""
    page = load("tasks/retries.md")
    page.upload_csv.side_effect = error
    page.export.enqueue(session, 1)
    session.commit()
    assert (page.run().quarantined, page.upload_csv.call_count) == (quarantined, attempts)
    page.notify.assert_called_once_with(1, "Your export has failed.")


def test_a_user_reads_or_cancels_an_export(load, session):
    """A user without an export has no result."""
    page, (ada, bob, eve) = load("tasks/results.md"), (SimpleNamespace(id=n, export_id=None) for n in range(3))
    page.upload_csv.return_value = "0.csv"
    page.start_export(session, ada)
    page.start_export(session, bob)
    assert page.export_status(session, ada) == {"state": "waiting", "url": None}
    page.stop_export(session, bob)
    page.run()
    found = [[*page.export_status(session, user).values()] for user in (ada, bob, eve)]
    assert found == [["succeeded", "0.csv"], ["cancelled", None], ["unknown", None]]


def test_two_clicks_start_one_export(load, session):
    """A click after its end starts another."""
    page = load("tasks/unique.md")
    first, second, other = (page.start_export(session, user_id) for user_id in (1, 1, 2))
    assert (first, page.run().acknowledged) == (second, 2)
    assert page.start_export(session, 1) not in {first, other}


def test_schedule_delay_and_priority(load, session):
    """The urgent job was enqueued last."""
    page = load("tasks/scheduling.md")
    page.remind.enqueue(session, 2)
    page.send_login_code.enqueue(session, 3)
    page.start_trial(session, 1)
    page.run()
    assert [one.args[0] for one in page.notify.call_args_list] == [3, 2]
    page.run(advance=timedelta(days=3))
    page.delete_old_exports.assert_called_once()
    page.notify.assert_called_with(1, "Your trial ends soon.")


def test_a_failed_atomic_attempt_leaves_no_credit(load, session, column):
    """The retry grants and announces it once."""
    page = load("tasks/atomic.md")
    page.add_credit.enqueue(session, 17, 500)
    session.commit()
    announce = page.announce_credit
    with patch.object(announce, "enqueue", wraps=announce.enqueue, side_effect=[OSError, DEFAULT]):
        assert page.run().retried == 1
    assert (column("select cents from credits"), page.notify.call_count) == ([500], 1)


@pytest.mark.parametrize("page", TASKS, ids=lambda page: page.stem)
def test_a_page_is_short_and_begins_with_an_example_in_both_tabs(page):
    """It needs none of the terms of events. Code and markup count as words."""
    text = page.read_text(encoding="utf-8")
    assert len(text.split()) <= 800
    assert re.findall(r'(?m)^=== "(\w+)"$', text.partition("\n## ")[0]) == ["Django", "Queue"]
    assert re.findall(r"(?i)\b(?:inbox|(?<!mail\.)outbox|receipt|(?<!takes )effect|lease|route)s?\b", text) == []
