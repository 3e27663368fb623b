"""Random clicks, failures and kills with two workers. The oracle is the tasks' own log, and the delivery history."""

import asyncio
import os
import random
import signal
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import timedelta
from itertools import pairwise

import pytest

import seapost
from tests.kit import commands
from tests.kit.eventually import eventually
from tests.kit.redelivery import Jobs
from tests.kit.seeds import new_seed

pytestmark = [pytest.mark.req("TSK-06", "TSK-07"), pytest.mark.scenario]

SECONDS = float(os.environ.get("HISTORY_SECONDS", "12"))
KEYS = 6
ENDINGS = ("fine", "fine", "fine", "flaky", "error", "reject", "retire", "slow", "kill")
MODULE = """
import asyncio, os, random, signal, seapost
jobs = seapost.Queue(concurrency=3)

@jobs.task(atomic=True, max_attempts=1_000)
def mark_failed(connection, key: int):
    connection.execute("insert into hook values (%s, %s)", [jobs.received().correlation.causation_id, key])

@jobs.task(max_attempts=2, timeout_seconds=0.4, keep_result=True, on_failure=mark_failed)
async def export(key: int, ending: str) -> int:
    await asyncio.sleep(60 if ending == "slow" else random.uniform(0, 0.05))
    if ending == "kill" and random.random() < 0.3:
        os.kill(os.getpid(), signal.SIGKILL)
    if ending == "error" or (ending == "flaky" and jobs.received().attempt_number == 1):
        raise OSError
    if ending in ("reject", "retire"):
        raise seapost.Reject if ending == "reject" else seapost.Retire
    return key
"""
SETTINGS = "[destinations.queue-default]\nlease_seconds = 2\nbackoff_base_seconds = 0.1\n"
UNFINISHED = "select 1 from seapost.outbox_deliveries where status in ('pending', 'leased')"
# A call ends with its receipt, or else with its last attempt. Both times precede the commit that frees the key.
CALLS = """
select e.event_id, (convert_from(e.envelope, 'utf8')::json #>> '{payload,kwargs,key}')::int, e.created_at,
    coalesce(i.committed_at, (select max(f.finished_at) from seapost.delivery_attempt_finish as f
                              where f.event_id = e.event_id)),
    i.event_id is not null
from seapost.event as e left join seapost.inbox_receipt as i using (event_id)
where e.aggregate_kind = 'export' order by e.created_at"""


def test_no_key_has_two_calls_and_each_failed_call_has_one_hook(database, column, tmp_path):
    """Three clients click at once, and roll some clicks back."""
    rng, connection = random.Random(new_seed()), database.connect(autocommit=True)
    (tmp_path / "app.py").write_text(MODULE)
    (tmp_path / "seapost.toml").write_text(SETTINGS)
    exec(MODULE, module := {"__name__": "app"})  # noqa: S102
    export, until, refusals = module["export"], time.monotonic() + SECONDS, []
    database.route(module["jobs"])
    connection.execute("create table hook (event_id uuid, key int)")

    def click(rng):
        with database.connect() as own:
            while time.monotonic() < until:
                key = rng.randrange(KEYS)
                try:
                    export.using(unique=key).enqueue(own, key, rng.choice(ENDINGS))
                except seapost.AlreadyEnqueued as error:
                    refusals.append((error.event_id, key))
                time.sleep(rng.uniform(0, 0.02))  # the length of a request
                own.rollback() if rng.random() < 0.2 else own.commit()

    with ExitStack() as stack, ThreadPoolExecutor(3) as pool:
        workers, starts = [], Counter()

        def supervise():
            workers[:] = [one for one in workers if one._process.poll() is None]
            while len(workers) < 2:
                arguments = "dispatch", "--app", "app:jobs", "--dsn", database.dsn
                workers.append(stack.enter_context(commands.Running(*arguments, folder=tmp_path)))
                starts["workers"] += 1

        clients = [pool.submit(click, random.Random(rng.random())) for _ in range(3)]
        while time.monotonic() < until:
            supervise()
            time.sleep(rng.uniform(0.5, 2))  # the time between two kills
            rng.choice(workers).signal(signal.SIGKILL)
        for client in clients:
            client.result()
        eventually(lambda: supervise() or not column(UNFINISHED), deadline_seconds=120)
    calls, by_key = connection.execute(CALLS).fetchall(), defaultdict(list)
    for _, key, began, ended, _ in calls:
        by_key[key].append((began, ended))
    failed = Counter((event_id, key) for event_id, key, *_, has_receipt in calls if not has_receipt)
    print(f"{len(calls)} calls, {len(failed)} failed, {len(refusals)} refused, {starts['workers']} workers")  # noqa: T201
    assert 0 < len(failed) < len(calls)
    assert refusals
    assert set(refusals) <= {one[:2] for one in calls}
    assert [key for key, spans in by_key.items() for first, second in pairwise(spans) if second[0] < first[1]] == []
    assert Counter(connection.execute("table hook").fetchall()) == failed
    for event_id, key, *_, has_receipt in calls:
        found = export.result(connection, event_id)
        assert found.value == key if has_receipt else found.state == "failed"


TIDIED = """
import random, time, seapost
jobs = seapost.Queue()

@jobs.task
def load(key: int):
    time.sleep(random.uniform(0, 0.05))
    if random.random() < 0.7:
        raise seapost.Reject
"""
OPEN_CALLS = """
select d.event_id, (convert_from(e.envelope, 'utf8')::json #>> '{payload,kwargs,key}')::int
from seapost.outbox_deliveries as d join seapost.event as e using (event_id)
where d.status in ('pending', 'leased')
  and not exists (select from seapost.inbox_receipt where event_id = d.event_id)"""


async def test_no_key_has_two_calls_while_an_operator_tidies_up(database, column, tmp_path):
    """Some calls are delayed for a day. The operator redelivers, retires and replays, and each snapshot is checked."""
    rng, watcher = random.Random(new_seed()), database.connect(autocommit=True)
    (tmp_path / "app.py").write_text(TIDIED)
    exec(TIDIED, module := {"__name__": "app"})  # noqa: S102
    database.route(module["jobs"])
    jobs, until, done = await Jobs.open(database), time.monotonic() + SECONDS, Counter()
    ended = threading.Event()

    def click(rng):
        with database.connect() as own:
            while not ended.is_set():
                # A replay leaves out a call whose key is taken again, so every third second one key goes out of use.
                key = int(time.monotonic()) // 3 + rng.randrange(KEYS)
                delay = rng.choice([None, None, None, timedelta(days=1)])
                with suppress(seapost.AlreadyEnqueued):  # any other refusal means that a retired call holds its key
                    module["load"].using(unique=key, not_before=delay).enqueue(own, key)
                time.sleep(rng.uniform(0, 0.02))  # the length of a request
                own.rollback() if rng.random() < 0.2 else own.commit()
                assert max(Counter(key for _, key in watcher.execute(OPEN_CALLS)).values(), default=0) <= 1
                time.sleep(rng.uniform(0, 0.2))  # until the next one

    async def tidy_up(kind):
        selection = {"undelivered": True, "withdrawn": True} if kind == "replay" else {}
        if kind == "retire" and (waiting := column(OPEN_CALLS.replace(", 'leased'", ""))):
            selection = {"event_ids": waiting}
        elif kind == "retire":
            return
        preview = await jobs.preview(kind, destination="queue-default", **selection)
        done.update({kind: (await jobs.start(preview)).processed, "left out": preview.skipped.get("key_reused", 0)})

    arguments = "dispatch", "--app", "app:jobs", "--dsn", database.dsn
    with commands.Running(*arguments, folder=tmp_path), commands.Running(*arguments, folder=tmp_path):
        clients = [asyncio.create_task(asyncio.to_thread(click, random.Random(rng.random()))) for _ in range(3)]
        try:
            async with asyncio.timeout(SECONDS + 120):
                while (time.monotonic() < until or len(+done) < 4) and not any(one.done() for one in clients):
                    await tidy_up(rng.choice(["redeliver", "redeliver", "retire", "replay"]))
        finally:
            print(done)  # noqa: T201
            ended.set()
            await asyncio.gather(*clients)
