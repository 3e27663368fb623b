"""Refuses a commit or rollback inside a resumable task's step, which SQLAlchemy itself would allow.

A step is a transaction that commits a part of the task's work together with a checkpoint, the record of how far it has
got (`tasks/steps.py`). If the task called `session.commit()` inside it and then crashed, the writes would be stored
without the checkpoint, and the next attempt would repeat them. After a rollback, the checkpoint would be stored without
the writes.

`tasks/step_sessions.py` runs each step inside `one_transaction`. A commit is caught as it begins, and a rollback at the
end of the block. Both call `refuse` with the reason, which fails the job and never returns.

Only a process with resumable tasks loads this module, because its listeners see every commit.
"""

from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

from sqlalchemy import Connection, Engine
from sqlalchemy import event as events
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import Session

from seapost.adapters.sqlalchemy_calls import is_autocommit
from seapost.tasks.steps import COMMITS, NESTED, UNDONE, Refuse

_IN_STEP: Final[dict[Session | Connection, Refuse]] = {}


@contextmanager
def one_transaction(own: Session | Connection, refuse: Refuse) -> Generator[None]:
    """A block that must end in the transaction in which it began."""
    try:
        _ = own.in_transaction() or own.begin()
    except InvalidRequestError:  # an earlier step has ended the transaction of `with begin():`
        refuse(NESTED)
    if own.in_nested_transaction():
        refuse(NESTED)
    began, connection = own.get_transaction(), own if isinstance(own, Connection) else own.connection()
    if is_autocommit(connection):
        refuse("A step needs a transaction, but its connection has the isolation level AUTOCOMMIT.")
    _IN_STEP[own] = _IN_STEP[connection] = refuse
    try:
        yield
    finally:
        _ = _IN_STEP.pop(own, None), _IN_STEP.pop(connection, None)
    if own.get_transaction() is not began:
        refuse(UNDONE)


@events.listens_for(Engine, "commit")
@events.listens_for(Session, "before_commit")
def _on_commit(target: Session | Connection) -> None:
    """Refuse a commit during a step. A session also fires this event when it releases a savepoint, which is allowed."""
    if (refuse := _IN_STEP.get(target)) and (isinstance(target, Connection) or not target.in_nested_transaction()):
        refuse(COMMITS)
