"""A job with two writes, whose first call waits at a chosen point. It reports through files, from any process."""

import asyncio
import time
from contextlib import suppress
from pathlib import Path

TABLE = "create table public.written (point text, n int)"


class PausedJob:
    """`point` is `before` the first query, `after` the last write, or any other word for between the writes."""

    def __init__(self, folder, point):
        self.point, self._file = point, Path(folder) / f"{point}.calls"

    def note(self, word):
        """Add a line to the file."""
        with self._file.open("a") as file:
            file.write(word + "\n")

    def count(self, word):
        """How often that line is in the file."""
        return self._file.read_text().split().count(word) if self._file.exists() else 0

    async def run(self, sql):
        """`sql` is a coroutine function that runs a statement. The job catches an error of its second write."""
        self.note("called")
        is_first = self.count("called") == 1
        if is_first and self.point == "before":
            await self.pause()
        await sql(self._write(1))
        with suppress(Exception):
            if is_first and self.point not in {"before", "after"}:
                await sql("select 1")  # a Session then holds a connection again
                await self.pause()
            await sql(self._write(2))
        if is_first and self.point == "after" and not self.count("handler"):
            await sql("select 1")
            await self.pause()

    async def pause(self):
        """Wait until the test notes `go`. In a thread, this never suspends."""
        self.note("paused")
        while not self.count("go"):
            try:
                asyncio.get_running_loop()
            except RuntimeError:
                time.sleep(0.01)  # noqa: ASYNC251
            else:
                await asyncio.sleep(0.01)

    def _write(self, n):
        return f"insert into public.written values ('{self.point}', {n})"  # noqa: S608


def in_thread(coroutine):
    """Run a coroutine that never suspends."""
    with suppress(StopIteration):
        coroutine.send(None)


def run_in_django(job, connection):
    """As a handler, effect or task."""

    async def sql(statement):
        with connection.cursor() as cursor:
            cursor.execute(statement)

    in_thread(job.run(sql))
    if connection.in_atomic_block and job.point == "after":
        connection.on_commit(lambda: in_thread(job.pause()))
