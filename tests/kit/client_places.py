"""Uses each client after forks, and in several event loops and threads. Prints which connections answered.

It is a program of its own, because a fork without Python's hooks is safe only in a process with one thread.
"""

import asyncio
import ctypes
import gc
import json
import os
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import orbit.sdk
from oceanway.client import AsyncClient, Client, base, operations
from oceanway.pipeline.reads.http import HttpReader
from orbit.sdk.requests import get
from seapost.runtime import Operator


def _oceanway(url, _dsn, _home):
    client = Client(url, "key", retry_seconds=0)
    return partial(base.send, client, operations.get("connection", int)), client.close


def _async_oceanway(url, _dsn, _home):
    client = AsyncClient(url, "key", retry_seconds=0)
    return partial(base.transport_of(client).send, operations.get("connection", int)), client.close


def _reader(url, _dsn, _home):
    reader, operation = HttpReader({}, signer=None), SimpleNamespace(audience="owner", name="read")
    return lambda: int(reader._post(operation, url, b"")), reader.close


def _orbit(kind, url, _dsn, _home):
    client = kind(url, "token", max_retries=0)
    call = get("/object", lambda answer: answer["connection"])
    return partial(client.send, call), getattr(client, "aclose", None) or client.close


def _operator(_url, dsn, home):
    session, used = Operator(dsn).session(), []
    operator = home.run(session.__aenter__())

    async def ask():
        async with operator.readers.connection() as connection:
            used.append(connection)
            return (await (await connection.execute("select pg_backend_pid()")).fetchone())[0]

    async def close():
        await session.__aexit__(None, None, None)
        await used[0].close()  # as a child does that shuts down the loop it inherited

    return ask, close


CLIENTS = {
    "Client": _oceanway,
    "AsyncClient": _async_oceanway,
    "HttpReader": _reader,
    **{
        name: partial(_orbit, getattr(orbit.sdk, name))
        for name in ("TaskClient", "AsyncTaskClient", "ManagementClient", "AsyncManagementClient")
    },
    "Operator": _operator,
}


async def _done(call):
    found = call()
    return await found if asyncio.iscoroutine(found) else found


def _forked(fork, ask, close):
    reading, writing = os.pipe()
    if (child := fork()) == 0:
        try:
            found = asyncio.run(_done(ask))
            asyncio.run(_done(close))
            gc.collect()
            os.write(writing, b"%d" % found)
        except BaseException:  # noqa: BLE001 - the parent gets no answer
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writing)
    os.waitpid(child, 0)
    with os.fdopen(reading) as answer:
        return [int(answer.read())]


def _in_loops(ask, _close):
    with ThreadPoolExecutor(1) as thread:  # as under Django's WSGI server
        return [thread.submit(asyncio.run, _done(ask)).result() for _ in range(2)]


def _in_threads(ask, _close):
    both = threading.Barrier(2, timeout=60)

    async def twice():
        await _done(ask)
        both.wait()
        found = await _done(ask)
        both.wait()
        return found

    with ThreadPoolExecutor(2) as threads:
        return list(threads.map(asyncio.run, [twice(), twice()]))


PLACES = {
    "fork": partial(_forked, os.fork),
    "fork without hooks": partial(_forked, ctypes.PyDLL(None).fork),
    "two loops": _in_loops,
    "two threads": _in_threads,
}


def _descriptors():
    return len(list(Path("/dev/fd").iterdir()))


def _observe(make, place):
    with asyncio.Runner() as home:
        ask, close = make(*sys.argv[1:], home)
        before, descriptors = home.run(_done(ask)), _descriptors()
        elsewhere = place(ask, close)
        leaked = _descriptors() - descriptors
        after = home.run(_done(ask))
        home.run(_done(close))
    return {"before": before, "elsewhere": elsewhere, "after": after, "leaked": leaked}


if __name__ == "__main__":
    gc.disable()  # a finalizer must not do the closing
    gc.freeze()
    results = {}
    for place_name, one_place in PLACES.items():
        for client_name, one_client in CLIENTS.items():
            try:
                results[f"{client_name}, {place_name}"] = _observe(one_client, one_place)
            except Exception:  # noqa: BLE001 - the test shows it
                results[f"{client_name}, {place_name}"] = {"error": traceback.format_exc()}
    json.dump(results, sys.stdout)
