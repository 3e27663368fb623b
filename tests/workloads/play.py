"""`python -m tests.workloads.play ROW SEED DSN FOLDER`: plays a row on this interpreter's Seapost, and prints JSON.

The workers are forked, which saves their imports.
"""

import json
import multiprocessing
import os
import socket
import sys
import time
from base64 import b64encode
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
from tests.workloads.rows import DRAIN_SECONDS, LEASE_SECONDS, ROWS

SECONDS_MAX = 90
UNTRIED = "select count(*) from seapost.outbox_delivery_attempt_finishes where normalized_error_code = 'deferred'"


def _free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def _fork(stack, function, *, waits=False):
    context = multiprocessing.get_context("fork")
    may_start = context.Event()
    process = context.Process(target=lambda: may_start.wait() and function())
    process.start()
    stack.callback(process.kill)
    if not waits:
        may_start.set()
    return process, may_start


def _start(stack, row, inbox, dsn, folder):
    """Start the row's processes, which the stack kills. Returns a function that replaces one, and says when."""

    def work():
        Worker(*inboxes, settings=load_settings(values | sending)).run()

    def serve():
        seapost.runtime.Receiver(inbox, settings=load_settings(values)).run()

    def replace():
        process, _ = line.pop(0)
        process.kill() if row.kill_at else process.terminate()
        process.join()
        ended_at = time.time()
        line[0][1].set()
        return ended_at

    proxy, port, is_webhook = Proxy.before_database(dsn), _free_port(), row.route.get("webhook")
    inboxes, options = [] if row.http or is_webhook else [inbox], {}
    values = {"database": {"dsn": proxy.dsn(dsn) if row.latency else dsn}, "consumer": {"pool_size": row.connections}}
    sending = {"destinations": {getattr(inbox, "name", "jobs"): options}}
    drain = {"drain_seconds": DRAIN_SECONDS} if row.deploy_at else {}
    if not inboxes:
        options |= {"url": f"http://127.0.0.1:{port}", "allow_networks": ["127.0.0.1"]}
    if row.kill_at:
        options["lease_seconds"] = LEASE_SECONDS
    if is_webhook:
        options["webhook_secrets"] = [f"whsec_{b64encode(os.urandom(32)).decode()}"]
        _fork(stack, lambda: inbox(port))
    if row.http:
        ensure_pair(folder / "key.pem", folder / "key.pub")
        values["receiver"] = {"public_key_files": [folder / "key.pub"], "host": "127.0.0.1", "port": port, **drain}
        sending["workload"] = {"private_key_file": folder / "key.pem"}
    sending["dispatcher"] = drain
    workers, servers = [_fork(stack, work) for _ in range(row.workers)], [_fork(stack, serve)] if row.http else []
    line, function = (servers, serve) if row.http and row.deploy_at else (workers[:1], work)
    line += [_fork(stack, function, waits=True) for _ in range(len(row.deploy_at) + bool(row.kill_at))]
    stack.enter_context(proxy).delay(Way.UP, row.latency)
    deadline, signs = time.time() + SECONDS_MAX, {"dispatcher.started": row.workers, "server.started": row.http}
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


def without_interrupted(journal, ends):
    """The journal without the calls that a process's end has made run again, and the longest wait until they did."""
    waits = []
    for ended_at in ends:
        starts = [(at, number) for at, what, numbers in journal if what == "start" for number in numbers]
        before = {number for at, number in starts if at < ended_at}
        again = {number: at for at, number in reversed(starts) if at >= ended_at and number in before}
        journal = [(at, what, numbers) for at, what, numbers in journal if at >= ended_at or numbers[0] not in again]
        waits += [at - ended_at for at in again.values()]
    return journal, max(waits, default=None)


def play(row, seed, dsn, folder):
    """Append each job and replace each process at its time, and wait for the jobs that can finish."""
    jobs, path, sent, ends = row.jobs(seed), folder / "journal", [], []
    application, inbox, kinds = build(row, jobs, os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT))
    apply_routes(application, dsn)

    def event_of(number, job):
        options = {"tenant": tenant} if (tenant := row.works[job.work].tenant) else {}
        return seapost.prepare(kinds[job.work](number=number, zero_ms=int(1_000 * zero)), **options)

    steps = [(at, list(due)) for at, due in groupby(enumerate(jobs), lambda pair: pair[1].at)]
    steps += [(at, []) for at in (row.kill_at, *row.deploy_at) if at]
    with ExitStack() as stack:
        replace_process = _start(stack, row, inbox, dsn, folder)
        connection, zero = stack.enter_context(psycopg.connect(dsn, autocommit=True)), time.time()
        for at, due in sorted(steps, key=lambda step: step[0]):
            events = [event_of(number, job) for number, job in due]
            time.sleep(max(0, zero + at - time.time()))
            if not events:
                ends.append(replace_process())
                continue
            with connection.transaction():
                seapost.append_many(connection, events)
            sent += [time.time()] * len(events)
            zero = sent[0] - jobs[0].at
        deadline = zero + row.ideal_seconds(seed) + SECONDS_MAX
        while len(_count(_read(path), "end")) < sum(job.can_finish for job in jobs) and time.time() < deadline:
            time.sleep(1)
        (journal, restart), untried = without_interrupted(_read(path), ends), connection.execute(UNTRIED).fetchone()[0]
        return figures(row, jobs, sent, journal, time.time()) | {"restart": restart, "untried": untried}


if __name__ == "__main__":
    json.dump(play(ROWS[sys.argv[1]], int(sys.argv[2]), sys.argv[3], Path(sys.argv[4])), sys.stdout)
