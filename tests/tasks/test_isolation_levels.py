"""A handler cannot ask its session for an isolation level that the transaction no longer takes."""

import pytest
from sqlalchemy import NullPool, create_engine
from sqlalchemy.orm import sessionmaker

import seapost
from seapost.adapters.sqlalchemy import SessionTransactions
from tests.tasks.test_lost_writes import Asked, User, run_all, with_user


@pytest.mark.req("DLV-25")
@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize(
    ("given", "allowed"),
    [("READ COMMITTED", ["read committed"]), ("REPEATABLE READ", ["read committed", "repeatable_read"])],
)
def test_an_isolation_level_that_would_be_ignored_is_refused(database, sessions, capsys, given, allowed, is_first):
    """The transaction may have that level already, or a stricter one."""
    engine = with_user(sessions.kw["bind"])
    sessions, ran = sessionmaker(create_engine(engine.url, poolclass=NullPool, isolation_level=given)), []
    inbox = seapost.Inbox("jobs", transactions=SessionTransactions(sessions), max_attempts=1)

    @inbox.consumer(Asked)
    def _(session, event):
        if not is_first:
            session.get(User, "ada")
        session.connection(execution_options={"isolation_level": event.program})
        ran.append(event.program)

    drained = run_all(database, inbox, ["read committed", "repeatable_read", "SERIALIZABLE"])
    assert (sorted(set(ran)), drained.quarantined) == (allowed, 3 - len(allowed))
    assert "Set the level on the engine" in capsys.readouterr().err
