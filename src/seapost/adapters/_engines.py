"""What the engines behind a SQLAlchemy session say about themselves, without connecting."""

from __future__ import annotations

from sqlalchemy.orm import Session
from sqlalchemy.pool import QueuePool


def pool_of(session: Session) -> tuple[object, int]:
    """The session's engine, and the limit of its pool. No public attribute has the overflow."""
    engine = session.get_bind().engine
    overflow = getattr(engine.pool, "_max_overflow", -1)
    return engine, engine.pool.size() + overflow if isinstance(engine.pool, QueuePool) and overflow >= 0 else 0


def databases_of(session: Session) -> set[str]:
    """The names of the PostgreSQL databases in their URLs."""
    binds = [session.get_bind(), *getattr(session, "binds", {}).values()]  # public since SQLAlchemy 2.1
    return {name for one in binds if one.dialect.name == "postgresql" and (name := one.engine.url.database)}
