"""Appends, claims, settles and setting changes that meet on one key. `ORDERING_EVENTS` lengthens the random run."""

import os
import random
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
import pytest

from tests.kit.kernel import Kernel, refused
from tests.kit.ordering import name_of, revisions, set_ordered, take
from tests.kit.seeds import new_seed

ASSIGN = "select seapost.outbox_append_v2(%s, p_next_revision => true)"


@pytest.mark.req("KEY-03")
def test_an_append_during_the_last_acknowledgement_is_not_stranded(lean_kernel, database):
    """The acknowledgement misses the new event, and a claim spends its signal on the old head."""
    kernel, other = lean_kernel, Kernel(database.connect())
    set_ordered(kernel)
    kernel.append(*revisions("a1"))
    other.acknowledge(*take(kernel, "a1"))
    kernel.append(*revisions("a2"))
    take(kernel, "")
    other.connection.commit()
    for number, level in enumerate(psycopg.IsolationLevel, start=2):
        other.connection.isolation_level = level
        other.append(*revisions(f"a{number + 1}"))
        kernel.acknowledge(*take(kernel, f"a{number}"))
        take(kernel, "")
        other.connection.commit()
    take(kernel, "a6")


@pytest.mark.req("KEY-01")
def test_two_claims_do_not_choose_two_heads(lean_kernel, database):
    """The second claim cannot see the first one's head, and neither waits nor chooses its own."""
    kernel, other = lean_kernel, Kernel(database.connect())
    set_ordered(kernel)
    kernel.run("set lock_timeout = '2s'")
    kernel.append(*revisions("a2"))
    take(other, "a2")
    kernel.append(*revisions("a1"))
    take(kernel, "")
    other.connection.rollback()
    take(kernel, "a1")
    other.connection.isolation_level = psycopg.IsolationLevel.REPEATABLE_READ
    with refused("SP012"):
        other.claim()


@pytest.mark.req("KEY-05")
def test_no_append_or_claim_escapes_a_change_of_ordering(lean_kernel, database, sessions):
    """The change waits for running appends and claims, and an older snapshot must start again."""
    producer, dispatcher, operator, late = sessions(database, 4)
    late.execute("set transaction isolation level repeatable read")
    late.execute("select 1")
    lean_kernel.append(*revisions("b1"))
    dispatcher.call(lambda connection: take(Kernel(connection), "b1"))
    producer.call(lambda connection: Kernel(connection).append(*revisions("a1 a2 b2")))
    changing = operator.start_call(lambda connection: set_ordered(Kernel(connection)))
    for session in (producer, dispatcher):
        operator.wait_until_blocked(by=session)
        session.commit()
    changing.result()
    operator.commit()
    with refused("40001"):
        late.call(lambda connection: Kernel(connection).append(*revisions("a3")))
    take(lean_kernel, "a1")


@pytest.mark.req("KEY-07")
def test_a_concurrent_repeat_gets_the_same_revision(kernel, each_guard_database, sessions):
    """Also twice in one call; the next event follows without a gap."""
    first, second = sessions(each_guard_database)
    repeated = revisions("a1")
    first.execute(ASSIGN, (revisions("a1") + repeated * 2,))
    waiting = second.start(ASSIGN, (repeated + revisions("b7 a1"),))
    second.wait_until_blocked(by=first)
    first.commit()
    assert waiting.result() == [(2,)]
    second.commit()
    take(kernel, "a1 a2 a3 b7")


@pytest.mark.req("KEY-01", "KEY-03", "KEY-07")
def test_random_producers_and_dispatchers_keep_every_key_in_order(lean_kernel, database):
    """With rollbacks, retries and all isolation levels, each key counts 1, 2, 3 to its end."""
    seed, count = new_seed(), int(os.environ.get("ORDERING_EVENTS", "40"))
    set_ordered(lean_kernel)
    applied, deadline = defaultdict(list), time.monotonic() + 20 + count / 10

    def produce(level):
        rng, kernel, left = random.Random(seed + level), Kernel(database.connect(autocommit=True)), count
        kernel.connection.isolation_level = level
        while left:
            undo = rng.random() < 0.2
            with suppress(psycopg.errors.SerializationFailure):
                with kernel.connection.transaction(force_rollback=undo):
                    kernel.run(ASSIGN, revisions(" ".join(f"{key}1" for key in rng.choices("abcdefghijkl", k=2))))
                left -= not undo

    def dispatch(number):
        rng, kernel = random.Random(seed - number), Kernel(database.connect(autocommit=True))
        while sum(map(len, list(applied.values()))) < 6 * count:
            assert time.monotonic() < deadline
            for claim in kernel.claim(limit=3):
                if rng.random() < 0.2:
                    kernel.retry(claim)
                else:
                    applied[name_of(claim)[0]].append(int(name_of(claim)[1:]))
                    assert kernel.acknowledge(claim) == []

    with ThreadPoolExecutor(6) as pool:
        tasks = [pool.submit(produce, level) for level in list(psycopg.IsolationLevel)[1:]]
        for task in [*tasks, *(pool.submit(dispatch, number) for number in range(3))]:
            task.result()
    assert all(seen == list(range(1, len(seen) + 1)) for seen in applied.values())
    assert lean_kernel.count("delivery_ready") == lean_kernel.count("ordering_head") == 0
