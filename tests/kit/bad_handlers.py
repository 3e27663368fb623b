"""The mistakes that a handler of the fault matrix makes after it has written its effect."""

import asyncio
import threading
from contextlib import suppress

import psycopg

HANG = "hang"
BLOCKED_SECONDS = 4.0
"""Beyond the matrix's call timeout, but finite: no process reruns an event whose handler is still running."""
STATEMENTS = {
    "commit": "commit",
    "commit-and-chain": "commit and chain",
    "nested-commit": "begin; select 1; commit",
    "rollback": "rollback",
    "rollback-and-begin": "rollback; begin",
    "search-path": "set search_path = pg_catalog",
    "swallowed-error": "select 1 / 0",
}
EXCEPTIONS = {
    kind.__name__: kind
    for kind in (BaseException, SystemExit, KeyboardInterrupt, asyncio.CancelledError, StopIteration)
}
MISTAKES = (*STATEMENTS, *EXCEPTIONS)


def misbehave(transaction, action, say):
    """Make the mistake that `action` names, if it names one; database errors are swallowed."""
    _report_or_raise(action, say)
    if action == HANG:
        threading.Event().wait(BLOCKED_SECONDS)
    if action in STATEMENTS:
        with suppress(psycopg.Error):
            transaction.execute(STATEMENTS[action], prepare=False)


async def misbehave_async(transaction, action, say):
    """The asynchronous form of `misbehave`."""
    _report_or_raise(action, say)
    if action == HANG:
        await asyncio.sleep(BLOCKED_SECONDS)
    if action in STATEMENTS:
        with suppress(psycopg.Error):
            await transaction.execute(STATEMENTS[action], prepare=False)


def _report_or_raise(action, say):
    if action == HANG or action in MISTAKES:
        say(f"mistake {action}")
    if action in EXCEPTIONS:
        raise EXCEPTIONS[action]
