"""The worker of `week.py`, at default settings. It logs the start and end of each function to a file."""

import asyncio
import os
import sys
import time
from pathlib import Path

from orbit.sdk import TaskCancelled, TaskRunner


def note(task, what):
    """Append one line to the log that all workers share."""
    with Path(os.environ["WEEK_LOG"]).open("a", encoding="utf-8") as file:
        file.write(f"{task.task_id} {what}\n")


def in_thread(task):
    """Work; a function that `listens` stops when it is cancelled."""
    note(task, "started")
    for _ in range(task.input["seconds"]):
        if task.cancelled and task.input["listens"]:
            note(task, "stopped")
            raise TaskCancelled
        time.sleep(1)
    note(task, "finished")
    return task.task_id


async def on_loop(task):
    """The same as a coroutine."""
    note(task, "started")
    try:
        await asyncio.sleep(task.input["seconds"])
    except asyncio.CancelledError:
        note(task, "stopped" if task.input["listens"] else "interrupted")
        if task.input["listens"]:
            raise TaskCancelled from None
        raise
    note(task, "finished")
    return task.task_id


if __name__ == "__main__":
    runner = TaskRunner(os.environ["ORBIT_URL"], os.environ["ORBIT_TOKEN"], worker_id=str(os.getpid()))
    runner.task("threads")(in_thread)
    runner.task("coroutines")(on_loop)
    sys.exit(runner.run())
