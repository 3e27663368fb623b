"""Steps that each insert a row through a SQLAlchemy session: in bare transactions, and in a resumable task."""

import asyncio
from contextlib import AsyncExitStack
from typing import Final

from sqlalchemy import create_engine, text
from sqlalchemy.orm import sessionmaker

import seapost
from seapost.runtime import Worker, migrate

INSERT: Final = text("insert into item (n) values (:n)")


class Bare:
    """A loop that commits each row, and could not resume."""

    async def start(self, url: str) -> None:
        """Connect."""
        self._sessions = sessionmaker(create_engine(url))

    async def run(self, steps: int) -> None:
        """Return after the last step."""
        await asyncio.to_thread(self._load, steps)

    def _load(self, steps: int) -> None:
        with self._sessions() as session:
            for n in range(steps):
                session.execute(INSERT, {"n": n})
                session.commit()

    async def close(self) -> None:
        """Nothing runs."""


class Resumable:
    """One call of a resumable task, in an embedded worker at its defaults."""

    def __init__(self) -> None:
        self._stack, self._jobs, self._ended = AsyncExitStack(), seapost.Queue(), asyncio.Event()

    async def start(self, url: str) -> None:
        """Migrate, and start the worker."""
        jobs, loop = self._jobs, asyncio.get_running_loop()
        self._sessions = sessions = sessionmaker(create_engine(url))

        @jobs.task(resumable=True)
        def load(steps: int) -> None:
            with sessions() as session:
                for n in range(jobs.resume(session, 0), steps):
                    with jobs.step(session, n + 1):
                        session.execute(INSERT, {"n": n})
            loop.call_soon_threadsafe(self._ended.set)

        self._load = load
        await asyncio.to_thread(migrate, url, applications=[jobs])
        await self._stack.enter_async_context(Worker(jobs, dsn=url))

    async def run(self, steps: int) -> None:
        """Return after the last step."""
        self._ended.clear()
        with self._sessions.begin() as session:
            self._load.enqueue(session, steps)
        await self._ended.wait()

    async def close(self) -> None:
        """Stop the worker."""
        await self._stack.aclose()
