"""A service of Seapost. `python jobs.py N` gives it work until the workers of N releases have each done some."""

import sys
import time
from importlib.metadata import version

import seapost
from seapost.runtime import connect


class Noted(seapost.Event, type="noted@1"):
    """An event for an inbox."""


queue, shop, notes = seapost.Queue(), seapost.Application("shop"), seapost.Inbox("notes")
shop.route(Noted, "notes")


@notes.consumer(Noted)
def note(_transaction, _event):
    """Write only a receipt."""


@queue.task(atomic=True, keep_result=True)
def release(connection) -> str:
    """The worker's version."""
    seapost.append(connection, Noted())
    return version("seapost")


@queue.task
def hook():
    """Follow a failure."""


@queue.task(max_attempts=2, on_failure=hook)
def fail():
    """Ask for a retry, and then end in quarantine."""
    raise seapost.Retry(after_seconds=0.01)


@queue.task
def retire():
    """End without a quarantine record."""
    raise seapost.Retire("not wanted")


def _finished(task):
    call = task.using(unique="key").enqueue(connection)
    connection.commit()
    while (result := task.result(connection, call)).state in {"waiting", "running"}:
        time.sleep(0.02)
    return result


if __name__ == "__main__":
    with connect() as connection:
        assert [_finished(task).state for task in (fail, retire)] == ["failed", "failed"]
        seen = set()
        while len(seen) < int(sys.argv[1]):
            seen.add(_finished(release).value)
