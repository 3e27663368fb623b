"""A session that enqueues after its commit, and ends without another, raises. Giving a task up on purpose does not."""

import warnings
from contextlib import ExitStack, suppress
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from fastapi import Depends, FastAPI, HTTPException, Response
from flask import Flask, abort
from flask_sqlalchemy import SQLAlchemy
from httpx import ASGITransport, AsyncClient
from sqlalchemy import NullPool, text
from sqlalchemy.exc import DBAPIError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

import seapost
from seapost.errors import AppendOutsideTransaction
from seapost.testing import run_until_idle

pytestmark = pytest.mark.req("TSK-03")

db = SQLAlchemy()
REFUSED = "refused"
VIEWS = {  # the steps of a view, its outcome, and how many tasks it stores
    "write-enqueue-commit": (200, 1),
    "commit-enqueue-commit": (200, 1),
    "commit-enqueue-rollback": (200, 0),
    "commit-enqueue-raise": (403, 0),
    "commit-enqueue-fail": (200, 0),
    "commit-write-enqueue-409": (409, 0),
    "commit-enqueue-add": (200, 0),
    "enqueue-409": (409, 0),
    "enqueue": (200, 0),
    "write-commit-enqueue": (REFUSED, 0),
    "commit-savepoint": (REFUSED, 0),
}


class Note(db.Model):
    """Of the table that the fixture `sessions` creates."""

    text = db.Column(db.Text, primary_key=True)


@pytest.fixture
def mail(database):
    """A task, and its queue."""
    jobs = seapost.Queue()
    task = jobs.task(name="mail")(lambda: None)
    database.route(jobs)
    return SimpleNamespace(enqueue=task.enqueue, jobs=jobs)


def take_steps(session, steps, mail, error):
    """The status of the view."""
    for step in steps.split("-"):
        match step:
            case "write":
                session.execute(text("insert into note values ('written')"))
            case "add":
                session.add(Note(text="added"))
            case "enqueue":
                mail.enqueue(session)
            case "savepoint":
                with session.begin_nested():
                    mail.enqueue(session)
            case "fail":
                with suppress(DBAPIError):
                    session.execute(text("select 1 / 0"))
            case "raise":
                error(403)
            case "commit" | "rollback":
                getattr(session, step)()
    return 409 if steps.endswith("409") else 200


def raise_http(status):
    """As `abort` does in Flask."""
    raise HTTPException(status)


@pytest.mark.parametrize("kind", ["with", "finally", "async with", "async finally"])
async def test_a_fastapi_endpoint_raises_only_for_a_task_that_it_drops(database, sessions, column, mail, kind):
    """The error names the line."""
    app, later, outcomes = FastAPI(), create_async_engine(database.url("postgresql+asyncpg"), poolclass=NullPool), {}

    def given():
        session = sessions()
        try:
            with session if kind == "with" else ExitStack():
                yield session
        finally:
            session.close()

    async def given_async():
        session = AsyncSession(later)
        try:
            if kind == "async with":
                async with session:
                    yield session
            else:
                yield session
        finally:
            await session.close()

    @app.post("/{steps}")
    async def _(steps: str, session=Depends(given_async if "async" in kind else given)):  # noqa: B008
        if "async" in kind:
            return Response(status_code=await session.run_sync(take_steps, steps, mail, raise_http))
        return Response(status_code=take_steps(session, steps, mail, raise_http))

    async with AsyncClient(transport=ASGITransport(app), base_url="http://test") as client:
        for steps in VIEWS:
            [before] = column("select count(*) from seapost.outbox_events")
            try:
                outcome = (await client.post(f"/{steps}")).status_code
            except AppendOutsideTransaction as error:
                outcome = REFUSED if f"{__file__}:" in str(error) else error
            outcomes[steps] = outcome, column("select count(*) from seapost.outbox_events")[0] - before
    assert outcomes == VIEWS


@pytest.fixture
def app(sessions, mail):
    """Its one view takes the steps of its path."""
    app = Flask(__name__)
    app.config.update(
        SQLALCHEMY_DATABASE_URI=sessions.kw["bind"].url, SQLALCHEMY_ENGINE_OPTIONS={"poolclass": NullPool}
    )
    db.init_app(app)
    app.testing = True
    app.post("/crash", endpoint="crash")(lambda: take_steps(db.session, "commit-enqueue-raise", mail, {}.pop))
    app.post("/<steps>")(lambda steps: ("", take_steps(db.session, steps, mail, abort)))
    return app


def post(app, steps):
    """The view's outcome."""
    try:
        return app.test_client().post(f"/{steps}").status_code
    except AppendOutsideTransaction:
        return REFUSED


@pytest.mark.parametrize("kept", ["nothing", "app_context", "test_request_context"])
def test_a_flask_view_has_the_same_outcome_in_a_test(app, kept):
    """Its context keeps the view's session, and it has committed before. An error response excuses any view."""
    outcomes, expected = {}, {steps: outcome for steps, (outcome, _) in VIEWS.items()} | {"commit-enqueue-409": 409}
    for steps in [*expected, "crash"]:
        with ExitStack() as stack, suppress(KeyError):
            if kept != "nothing":
                stack.enter_context(getattr(app, kept)())
                db.session.commit()
            outcomes[steps] = post(app, steps)
    assert outcomes == expected


def test_so_has_one_in_a_test_that_is_rolled_back(app, mail):
    """The locks of the test's own writes hide nothing, and the test may end without a commit."""
    with app.app_context(), db.engine.connect() as connection, connection.begin():
        with patch.dict(db.engines, {None: connection}):
            assert [post(app, one) for one in ("write-enqueue-commit", "write-commit-enqueue")] == [200, REFUSED]
            take_steps(db.session, "commit-enqueue", mail, None)
            db.session.remove()
        with Session(connection, join_transaction_mode="create_savepoint") as session:
            take_steps(session, "commit-enqueue", mail, None)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("then", ["runs", "commits"])
def test_a_test_runs_only_the_tasks_that_production_stores(app, database, mail, caplog, then):
    """It is warned where production logs: when it runs tasks, or when another request commits. It keeps its rows."""
    views = ["enqueue", "enqueue-enqueue-409", "enqueue-raise", "crash", "enqueue-commit-enqueue-409", "commit-enqueue"]
    production, test = {}, {}
    for steps in views:
        caplog.clear()
        with suppress(KeyError):
            post(app, steps)
        logged = sum("append_not_committed" in one.getMessage() for one in caplog.records)
        production[steps] = run_until_idle(database, mail.jobs).acknowledged, logged
        with app.app_context(), warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            with suppress(KeyError):
                post(app, steps)
            if then == "commits":
                post(app, "commit")
            ran = run_until_idle(db.session, mail.jobs).acknowledged
            db.session.commit()
        test[steps] = ran, sum(f"{__file__}:" in str(one.message) for one in caught)
    assert test == production == dict.fromkeys(views, (0, 0)) | {"enqueue": (0, 1), views[4]: (1, 0)}


def test_an_aborted_view_leaves_the_rows_and_tasks_of_its_test(app, mail):
    """The test has not committed them."""
    with app.app_context():
        take_steps(db.session, "write-enqueue", mail, None)
        assert post(app, "enqueue-raise") == 403
        assert (run_until_idle(db.session, mail.jobs).acknowledged, db.session.query(Note).count()) == (1, 1)


def test_only_an_unknown_teardown_function_lets_a_dropped_task_run(app, mail):
    """Flask-Alembic's never commits."""
    app.teardown_appcontext(teardown := lambda _error: None)
    with app.app_context():
        assert post(app, "commit-enqueue") == 200
        with pytest.warns(UserWarning, match="not committed"):
            assert run_until_idle(db.session, mail.jobs).acknowledged == 1
        teardown.__module__ = "flask_alembic.extension"
        assert post(app, "commit-enqueue") == REFUSED
        assert run_until_idle(db.session, mail.jobs).acknowledged == 0


def test_a_test_may_enqueue_by_itself_or_replace_commit_with_flush(app, mail):
    """Neither raises nor warns."""
    with app.test_request_context():
        take_steps(db.session, "commit-enqueue", mail, None)
        assert run_until_idle(db.session, mail.jobs).acknowledged == 1
        with patch.object(db.session, "commit", db.session.flush):
            assert post(app, "commit-enqueue-commit-409") == 409
            assert run_until_idle(db.session, mail.jobs).acknowledged == 1


@pytest.mark.parametrize("hook", ["after_request", "teardown_request", "teardown_appcontext"])
@pytest.mark.parametrize("is_kept", [False, True])
def test_an_application_may_commit_after_its_view(app, column, hook, is_kept):
    """Also if a test delays the teardown of the application context."""
    getattr(app, hook)(lambda response: (db.session.commit(), response)[1])
    with app.app_context() if is_kept else ExitStack():
        assert post(app, "commit-enqueue") == 200
    assert column("select count(*) from seapost.outbox_events") == [1]
