"""What the engines behind a SQLAlchemy session say about themselves, without connecting."""

from contextlib import AbstractContextManager, nullcontext

from sqlalchemy.orm import Session, scoped_session
from sqlalchemy.pool import QueuePool


def released(session: Session, factory: object) -> AbstractContextManager[Session]:
    """Closes the session, because its factory may have connected. A scoped one may be in use, and stays open."""
    return nullcontext(session) if isinstance(factory, scoped_session) else session


def pool_of(session: Session) -> tuple[object, int]:
    """The session's engine, and the limit of its pool. No public attribute has the overflow."""
    engine = session.get_bind().engine
    overflow = getattr(engine.pool, "_max_overflow", -1)
    return engine, engine.pool.size() + overflow if isinstance(engine.pool, QueuePool) and overflow >= 0 else 0


def databases_of(session: Session) -> set[str]:
    """The names of the PostgreSQL databases in their URLs."""
    binds = [session.get_bind(), *getattr(session, "binds", {}).values()]  # public since SQLAlchemy 2.1
    return {name for one in binds if one.dialect.name == "postgresql" and (name := one.engine.url.database)}
