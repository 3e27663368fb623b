"""A commit that its replica never got is gone after the promotion, though others have seen it (F76)."""

import json
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from typing import Final

import psycopg
import pytest

from seapost.database.embedded import EmbeddedServer
from seapost.database.installer import GuardLevel
from seapost.model.outcome import Acknowledged, ErrorCode, NonRetryable
from tests.kit import builders
from tests.kit.backends import backends
from tests.kit.consumer import DEFINITION, NAME, ORDERED, consumer, request_of
from tests.kit.database import DatabaseServer, TestDatabase, open_directory
from tests.kit.eventually import eventually
from tests.kit.kernel import Kernel

SETTINGS: Final = {"synchronous_standby_names": "nobody", "synchronous_commit": "local"}


@pytest.fixture
def futures() -> Iterator[tuple[TestDatabase, TestDatabase, TestDatabase]]:
    """Give a producer's database, and two as replicas of it were that never hear of another commit."""
    directory = open_directory()
    with ExitStack() as stack:
        stack.callback(shutil.rmtree, directory, ignore_errors=True)
        embedded = stack.enter_context(EmbeddedServer(directory / "data", settings=SETTINGS))
        server = DatabaseServer(embedded.dsn(), embedded)
        old = stack.enter_context(closing(server.create(GuardLevel.LEAN)))
        kernel = Kernel(old.connect(autocommit=True))
        kernel.register(DEFINITION)
        kernel.activate("7", DEFINITION)
        old.close()
        copies = [stack.enter_context(closing(server.copy(old))) for _ in range(2)]
        yield old, copies[0], copies[1]


def _append_without_replica(database: TestDatabase, observer: psycopg.Connection, text: bytes) -> list[str]:
    """Append and commit; cancel the wait for the replica. What the server said besides "committed"."""
    said: list[str] = []
    producer = database.connect()
    producer.add_notice_handler(lambda notice: said.append(notice.message_primary or ""))
    producer.execute("set synchronous_commit = on")
    Kernel(producer).append(text)
    waits = "pid = %s and wait_event = 'SyncRep'"
    with ThreadPoolExecutor(1) as thread:
        committing = thread.submit(producer.commit)
        eventually(lambda: backends(observer, waits, producer.info.backend_pid), what="the wait")
        observer.execute("select pg_cancel_backend(%s)", (producer.info.backend_pid,))
        committing.result(20)
    return said


@pytest.mark.req("F76", "CLM-05", "DLV-14")
async def test_what_a_promotion_forgets_is_neither_believed_nor_applied_twice(
    futures: tuple[TestDatabase, TestDatabase, TestDatabase], database: TestDatabase
) -> None:
    """Old tokens are worth nothing in the new future; the same event again is a duplicate, another one a conflict."""
    old, promoted, other_future = futures
    observer = old.connect(autocommit=True)
    text = builders.envelope(ORDERED, payload={"do": "apply"})
    assert "canceling wait for synchronous replication due to user request" in _append_without_replica(
        old, observer, text
    )
    lost = Kernel(observer).claim_one(NAME)
    now, elsewhere = Kernel(promoted.connect(autocommit=True)), Kernel(other_future.connect(autocommit=True))
    async with consumer(database) as behind:
        [first] = await behind.receiving.receive(request_of([lost]))
        assert now.count("event") == 0
        assert now.append(text) == 1  # the producer, who was told nothing certain, says it again
        claim = now.claim_one(NAME)
        assert (claim.fence.event_id, claim.fence.attempt_id) == (lost.fence.event_id, lost.fence.attempt_id)
        assert now.acknowledge(lost) == [(lost.fence.event_id, lost.fence.attempt_id, "stale")]
        [second] = await behind.receiving.receive(request_of([claim]))
        assert isinstance(first, Acknowledged)
        assert second == first
        assert now.acknowledge(claim) == []
        assert behind.effects() == [claim.fence.event_id]

        other = builders.canonical({**json.loads(text), "payload": {"do": "apply", "note": "other"}})
        assert elsewhere.append(other) == 1
        [conflict] = await behind.receiving.receive(request_of([elsewhere.claim_one(NAME)]))
        assert isinstance(conflict, NonRetryable)
        assert conflict.code is ErrorCode.DIGEST_CONFLICT
        assert behind.effects() == [claim.fence.event_id]
    promoted.assert_places()
