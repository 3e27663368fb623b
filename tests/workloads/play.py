"""`python -m tests.workloads.play ROW SEED DSN FOLDER`: plays a row on this interpreter's Seapost, and prints JSON.

The workers are forked, which saves their imports.
"""

import json
import math
import multiprocessing
import os
import socket
import sys
import time
from collections import Counter
from contextlib import ExitStack
from itertools import accumulate, groupby
from pathlib import Path

import psycopg

import seapost
from seapost.runtime import Worker, apply_routes, load_settings
from seapost.runtime.keys import ensure_pair
from tests.kit.proxy import Proxy, Way
from tests.workloads.app import build
from tests.workloads.rows import LEASE_SECONDS, ROWS

SECONDS_MAX = 90
UNTRIED = "select count(*) from seapost.outbox_delivery_attempt_finishes where normalized_error_code = 'deferred'"


def _serve(inbox, values, listener) -> None:
    import uvicorn  # noqa: PLC0415 - few rows need it

    receiver = seapost.runtime.Receiver(inbox, settings=load_settings(values))
    uvicorn.Server(uvicorn.Config(receiver, access_log=False)).run([listener])


def _start(stack, row, inbox, dsn, folder):
    """Start the row's processes, which the stack kills. Returns a function that replaces a worker, and says when."""

    def fork(function, *arguments: object):
        process = multiprocessing.get_context("fork").Process(target=function, args=arguments)
        process.start()
        stack.callback(process.kill)
        return process

    def work():
        Worker(*inboxes, settings=load_settings(values)).run()

    def replace():
        workers[0].kill()
        workers[0].join()
        killed_at = time.time()
        is_killed.set()
        return killed_at

    proxy, inboxes = Proxy.before_database(dsn), [inbox]
    values = {"database": {"dsn": proxy.dsn(dsn) if row.latency else dsn}, "consumer": {"pool_size": row.connections}}
    if row.http:
        ensure_pair(folder / "key.pem", folder / "key.pub")
        listener = socket.create_server(("127.0.0.1", 0))
        fork(_serve, inboxes.pop(), values | {"receiver": {"public_key_files": [folder / "key.pub"]}}, listener)
        address = {"url": f"http://127.0.0.1:{listener.getsockname()[1]}", "allow_networks": ["127.0.0.1"]}
        values |= {"workload": {"private_key_file": folder / "key.pem"}, "destinations": {"jobs": address}}
    if row.kill_at:
        values["destinations"], is_killed = {"jobs": {"lease_seconds": LEASE_SECONDS}}, multiprocessing.Event()
        fork(lambda: is_killed.wait() and work())
    workers = [fork(work) for _ in range(row.workers)]
    stack.enter_context(proxy).delay(Way.UP, row.latency)
    deadline, signs = time.time() + SECONDS_MAX, {"dispatcher.started": row.workers, "startup complete": row.http}
    while any((folder / "log").read_text().count(text) < number for text, number in signs.items()):
        assert time.time() < deadline, "the workers did not start"
        time.sleep(0.5)
    return replace


def _read(path):
    lines = (line.split() for line in path.read_text().split("\n")[:-1])
    return sorted((float(at), what, [int(one) for one in numbers]) for at, what, *numbers in lines)


def _count(journal, kind):
    return Counter(number for _, what, numbers in journal if what == kind for number in numbers)


def figures(row, jobs, sent, journal, now):
    """What a journal of (time, what, job numbers) shows. `sent` has the time at which each job was committed."""
    quick = {number for number, job in enumerate(jobs) if row.works[job.work].is_quick}
    started = {number: at for at, _, numbers in reversed(journal) for number in numbers}
    slow, ends = [(at, what) for at, what, numbers in journal if numbers[0] not in quick], _count(journal, "end")
    left = {number for number, job in enumerate(jobs) if job.can_finish} - ends.keys()
    return {
        "seconds": (now if left - quick else max(at for at, what in slow if what == "end")) - sent[0] + jobs[0].at,
        "unfinished": len(left),
        "wait": max((started.get(number, now) - sent[number] for number in quick), default=None),
        "peak": max(accumulate(1 if what == "start" else -1 for _, what in slow), default=0),
        "failed": sum(what == "fail" for _, what in slow),
        "repeated": sum(calls - 1 for calls in (_count(journal, "start") - _count(journal, "fail")).values()),
    }


def after_a_kill(journal, killed_at):
    """The journal without the calls that the kill has made run again, and the longest wait until they did."""
    starts = [(at, numbers[0]) for at, what, numbers in journal if what == "start"]
    before = {number for at, number in starts if at < killed_at}
    again = {number: at for at, number in reversed(starts) if at >= killed_at and number in before}
    kept = [(at, what, numbers) for at, what, numbers in journal if at >= killed_at or numbers[0] not in again]
    return kept, {"wait": max(again.values()) - killed_at} if again else {}


def play(row, seed, dsn, folder):
    """Append each job at its time, and wait for those that can finish."""
    jobs, path, sent = row.jobs(seed), folder / "journal", []
    application, inbox, kinds = build(row, jobs, os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT))
    apply_routes(application, dsn)
    with ExitStack() as stack:
        replace_worker = _start(stack, row, inbox, dsn, folder)
        connection, zero = stack.enter_context(psycopg.connect(dsn, autocommit=True)), time.time()
        for at, due in groupby(enumerate(jobs), lambda pair: pair[1].at):
            events = [seapost.prepare(kinds[job.work](number=number, zero_ms=int(1_000 * zero))) for number, job in due]
            time.sleep(max(0, zero + at - time.time()))
            with connection.transaction():
                seapost.append_many(connection, events)
            sent += [time.time()] * len(events)
            zero = sent[0] - jobs[0].at
        killed_at = math.inf
        if row.kill_at:
            time.sleep(max(0, zero + row.kill_at - time.time()))
            killed_at = replace_worker()
        deadline = zero + row.ideal_seconds(seed) + SECONDS_MAX
        while len(_count(_read(path), "end")) < sum(job.can_finish for job in jobs) and time.time() < deadline:
            time.sleep(1)
        (journal, waited), untried = after_a_kill(_read(path), killed_at), connection.execute(UNTRIED).fetchone()[0]
        return figures(row, jobs, sent, journal, time.time()) | waited | {"untried": untried}


if __name__ == "__main__":
    json.dump(play(ROWS[sys.argv[1]], int(sys.argv[2]), sys.argv[3], Path(sys.argv[4])), sys.stdout)
