"""Handlers and effects that use a global session, and writes that they leave in another."""

import asyncio
from contextlib import contextmanager

import pytest
from flask import Flask, g
from flask_sqlalchemy import SQLAlchemy
from sqlalchemy import text, update
from sqlalchemy.orm import Session, scoped_session, sessionmaker

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions, append
from seapost.model.causes import advice_for, cause_of
from seapost.runtime import Worker
from seapost.testing import Drained, run_until_idle
from tests.kit.backends import backends
from tests.kit.eventually import eventually, eventually_async

db = SQLAlchemy()


class Credit(db.Model):
    """A row that a repeated write would add twice."""

    id = db.Column(db.Integer, primary_key=True)
    n = db.Column(db.Integer)


class Paid(seapost.Event, type="order.paid@1"):
    """An event with a number."""

    n: int


@pytest.fixture
def inbox(database):
    """An inbox of a Flask application, with event 1 waiting and credit 0 stored."""
    app, shop = Flask(__name__), seapost.Application("shop")
    app.config["SQLALCHEMY_DATABASE_URI"] = database.url()
    db.init_app(app)
    shop.route(Paid, "credits")
    database.route(shop)
    with app.app_context():
        db.create_all()
        db.session.add(Credit(n=0))
        append(db.session, Paid(n=1))
        db.session.commit()
        engine = db.engine
        yield seapost.Inbox("credits", transactions=SessionTransactions(db.session, context=app.app_context))
    engine.dispose()


def _credits():
    return sorted(db.session.scalars(db.select(Credit.n)))


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_a_handlers_writes_commit_once(database, inbox, monkeypatch, is_rolled_back):
    """Each event has a new `g`, and a failed attempt leaves nothing."""

    @inbox.consumer(Paid, prepare=lambda _event: g.setdefault("n", 0))
    def _(session, event, _prepared, received):
        assert db.session() is session
        db.session.add(Credit(n=g.setdefault("n", event.n)))
        if (event.n, received.attempt_number) == (2, 1):
            db.session.flush()
            raise ConnectionError

    for n in range(2, 30):
        append(db.session, Paid(n=n))
    db.session.commit()
    with db.engine.connect() as connection, connection.begin() as transaction:
        if is_rolled_back:
            monkeypatch.setitem(db.engines, None, connection)
        assert run_until_idle(db.session if is_rolled_back else database, inbox) == Drained(acknowledged=29, retried=1)
        assert _credits() == list(range(30))
        db.session.remove()
        transaction.rollback()


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("commits", [False, True])
def test_an_effect_commits_for_itself(database, inbox, is_async, commits):
    """It has its own context, and a forgotten commit fails it."""

    def write(event):
        db.session.add(Credit(n=event.n))
        if commits:
            db.session.commit()

    async def write_async(event):
        write(event)

    inbox.effect(Paid)(write_async if is_async else write)
    assert run_until_idle(database, inbox) == Drained(acknowledged=commits, quarantined=not commits)
    assert _credits() == ([0, 1] if commits else [0])


@pytest.mark.parametrize(
    ("case", "calls", "stored"),
    [
        ("reads", 1, [0]),
        ("reads_in_a_coroutine", 1, [0]),
        ("teardown_commits", 2, [0, 1]),
        ("teardown_writes", 2, [0, 1]),
        ("teardown_raises", 2, [0]),
        ("outer_context_commits", 2, [0, 1]),
    ],
)
def test_an_effect_returns_after_losing_its_connection(database, inbox, case, calls, stored):
    """It has succeeded, unless a write may be missing. The failed rollback of `db.session` hides no other failure."""
    app_context, engine, made = inbox.transactions.context, db.engine, []

    @contextmanager
    def context():
        with Session(engine) as outer, outer.begin(), app_context():
            g.outer = outer
            yield
            if case == "teardown_writes" and "has_run" in g:
                db.session.execute(text("insert into credit (n) values (1)"))
            if case in {"teardown_commits", "teardown_writes"}:
                db.session.commit()
            if case == "teardown_raises" and "has_run" in g and len(made) == 1:
                raise ConnectionError

    def work(event):
        g.has_run, pid = True, db.session.scalar(text("select pg_backend_pid()"))
        if case.endswith("commits"):
            session = db.session if case == "teardown_commits" else g.outer
            session.add(Credit(n=event.n))
            session.flush()
        made.append(event.n)
        if len(made) == 1:
            admin.execute("select pg_terminate_backend(%s, 30000)", [pid])

    async def work_async(event):
        work(event)

    admin, inbox.transactions.context = database.connect(autocommit=True), context
    inbox.effect(Paid)(work_async if "coroutine" in case else work)
    assert run_until_idle(database, inbox) == Drained(acknowledged=1, retried=calls - 1)
    assert (len(made), _credits()) == (calls, stored)


@pytest.mark.parametrize("end", ["flush", "commit"])
@pytest.mark.parametrize("kind", ["handler", "effect", "coroutine"])
def test_jobs_see_the_rows_of_the_tests_session(inbox, kind, end):
    """The test need not put its connection into `db.engines`, and can roll back what the jobs wrote."""

    def add_up(_event):
        db.session.add(Credit(n=sum(_credits()) + 1))
        (db.session.flush if kind == "handler" else db.session.commit)()

    async def add_up_async(event):
        add_up(event)

    if kind == "handler":
        inbox.consumer(Paid)(lambda _session, event: add_up(event))
    else:
        inbox.effect(Paid)(add_up if kind == "effect" else add_up_async)
    db.session.add(Credit(n=7))
    getattr(db.session, end)()
    assert (run_until_idle(db.session, inbox), _credits()) == (Drained(acknowledged=1), [0, 7, 8])
    db.session.rollback()
    assert 8 not in _credits()


PROGRAMS = {  # the steps, of which those in brackets have an application context of their own, and the rows that stay
    "[ add commit ]": 1,
    "[ add commit add commit ] add commit": 3,
    "read [ add commit ]": 1,
    "read [ read [ add commit ] ] add flush rollback": 1,
    "add flush [ add commit ] commit": 2,
    "savepoint commit": 1,
    "savepoint rollback": 0,
    "remove add commit read": 1,
    "[ add ]": None,
    "[ add flush ] commit": None,
    "add flush [ read commit ]": None,
    "savepoint": None,
    "read savepoint": None,
    "[ savepoint ]": None,
}


def _perform(program, n, context):
    scopes = []
    for step in program.split():
        match step:
            case "[":
                scopes.append(context())
                scopes[-1].push()
            case "]":
                scopes.pop().pop()
            case "add":
                db.session.add(Credit(n=n))
            case "read":
                _credits()
            case "savepoint":
                with db.session.begin_nested():
                    db.session.add(Credit(n=n))
            case _:
                getattr(db.session, step)()


@pytest.mark.req("TSK-03")
@pytest.mark.parametrize("runner", ["worker", "session"])
def test_the_tests_session_gives_an_effect_the_outcome_that_it_has_in_a_worker(database, inbox, runner):
    """The test can still roll back all of it. None stands for quarantine."""
    programs, context = dict(enumerate(PROGRAMS, start=2)), inbox.transactions.context
    inbox.effect(Paid, concurrency=1)(lambda event: _perform(programs.get(event.n, ""), event.n, context))
    ids = {n: append(db.session, Paid(n=n)) for n in programs}

    async def work():
        connection = database.connect(autocommit=True)
        async with Worker(inbox, dsn=database.dsn):
            await eventually_async(lambda: not connection.execute("select 1 from seapost.delivery_queue").fetchall())

    db.session.commit()
    asyncio.run(work()) if runner == "worker" else run_until_idle(db.session, inbox)
    states = dict(db.session.execute(text("select event_id, status from seapost.outbox_deliveries")).all())
    rows = _credits()
    assert {one: (states[ids[n]], rows.count(n)) for n, one in programs.items()} == {
        one: ("quarantined" if count is None else "acknowledged", count or 0) for one, count in PROGRAMS.items()
    }
    db.session.rollback()
    assert _credits() == (rows if runner == "worker" else [0])


WORK = {
    "add": lambda other: other.add(Credit(n=1)),
    "flush": lambda other: (other.add(Credit(n=1)), other.flush()),
    "change": lambda other: setattr(other.get(Credit, 1), "n", 1),
    "update": lambda other: other.execute(update(Credit).values(n=1)),
    "text": lambda other: other.execute(text("delete from credit")),
    "read": lambda other: other.get(Credit, 1, with_for_update=True),
}


@pytest.mark.scenario(cases=6)
@pytest.mark.parametrize("work", WORK)
@pytest.mark.parametrize("end", ["close", "in_transaction", "commit", "rollback"])
def test_writes_left_in_another_session_fail_the_handler(database, inbox, capsys, work, end):
    """With the application's line, whether that session is closed or left open."""
    is_lost = work != "read" and end not in {"commit", "rollback"}
    with Session(db.engine) as other:
        inbox.consumer(Paid)(lambda _session, _event: (WORK[work](other), getattr(other, end)()))
        assert run_until_idle(database, inbox) == Drained(acknowledged=not is_lost, quarantined=is_lost)
    assert (f"enqueued at {__file__}:" in capsys.readouterr().err) == is_lost


@pytest.mark.parametrize("kind", ["savepoint", "joined", "autocommit"])
def test_writes_that_another_session_keeps_are_allowed(database, inbox, kind):
    """The first is the unit of work that `TransactionLost` advises."""

    @inbox.consumer(Paid)
    def _(session, event):
        bind = db.engine.execution_options(isolation_level="AUTOCOMMIT") if kind == "autocommit" else None
        mode = "create_savepoint" if kind == "savepoint" else "conditional_savepoint"
        with Session(bind or session.connection(), join_transaction_mode=mode) as other:
            other.add(Credit(n=event.n))
            (other.commit if kind == "savepoint" else other.flush)()
        session.execute(text("update credit set n = n"))

    assert run_until_idle(database, inbox) == Drained(acknowledged=1)
    assert _credits() == [0, 1]


@pytest.mark.usefixtures("inbox")
def test_a_failed_handler_leaves_nothing_in_its_threads_session(database):
    """After `remove`, the thread has a new session, which the next attempt gets."""
    current = scoped_session(sessionmaker(db.engine))
    plain = seapost.Inbox("credits", transactions=SessionTransactions(current, threads=1))

    @plain.consumer(Paid)
    def _(_session, event, received):
        if received.attempt_number == 1:
            current.remove()
        current.add(Credit(n=event.n))

    assert run_until_idle(database, plain) == Drained(acknowledged=1, retried=1)
    assert _credits() == [0, 1]


@pytest.mark.parametrize("advice", ["create_savepoint", "context=app.app_context"])
async def test_the_log_says_what_to_do(database, inbox, capsys, advice):
    """For a commit in a handler and for a missing context, although messages are withheld."""
    if advice.startswith("context"):
        inbox = seapost.Inbox("credits", transactions=SessionTransactions(db.session))
    inbox.consumer(Paid)(lambda _session, _event: db.session.commit())
    async with Worker(inbox, dsn=database.dsn):
        await eventually_async(lambda: advice in capsys.readouterr().err, what="the advice")


async def test_the_advice_names_the_timeout_that_ended_an_idle_transaction(database, inbox):
    """SQLAlchemy reports it as `InternalError`, and no timeout of Seapost's would help."""
    mail = seapost.Inbox("credits", transactions=inbox.transactions)

    @mail.effect(Paid)
    def _(event):
        pid = db.session.scalar(text("select pg_backend_pid()"))
        db.session.execute(text("set local idle_in_transaction_session_timeout = 10"))
        with database.connect(autocommit=True) as other:
            eventually(lambda: not backends(other, "pid = %s", pid))
        db.session.add(Credit(n=event.n))
        db.session.commit()

    connection = database.connect(autocommit=True)
    query = "select normalized_error_code, sanitized_error_ref from seapost.outbox_delivery_attempt_finishes"
    async with Worker(mail, dsn=database.dsn):
        code, reference = await eventually_async(lambda: connection.execute(query).fetchone())
    assert "`idle_in_transaction_session_timeout`" in advice_for(code, cause_of(code, reference))
