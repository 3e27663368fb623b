"""The step that all lease workers share: claim, evaluate, write, retry."""

from collections.abc import Mapping, Sequence

import psycopg
import pytest

from oceanway.contracts.errors import NotCovered, Stale
from oceanway.pipeline.reads.errors import OwnerUnreadable
from oceanway.pipeline.works.loop import Later, LeaseWorker


class Numbers(LeaseWorker[int, int]):
    """Processes the numbers below the limit. A batch raises the error of its first failing number."""

    def __init__(self, evaluating: Mapping[int, Exception], writing: Mapping[int, Exception]) -> None:
        super().__init__()
        self._evaluating = evaluating
        self._writing = writing
        self.writes = 0
        self.written: list[int] = []
        self.retried: dict[int, str] = {}

    def claim(self, limit: int) -> range:
        """Every number is due."""
        return range(limit)

    def evaluate(self, works: Sequence[int], now: str) -> Sequence[int]:
        """The outcome is the number itself."""
        assert now.endswith("Z")
        for number in works:
            if number in self._evaluating:
                raise self._evaluating[number]
        return works

    def write(self, outcomes: Sequence[int]) -> None:
        """All or none."""
        self.writes += 1
        for number in outcomes:
            if number in self._writing:
                raise self._writing[number]
        self.written += outcomes

    def write_failed(self, outcome: int, error: Exception) -> Later[int] | None:
        """Drop a stale outcome, retry an uncovered one, and handle nothing else."""
        if isinstance(error, Stale):
            return None
        if isinstance(error, NotCovered):
            return Later(outcome, "not_covered")
        raise error

    def retry(self, later: Sequence[Later[int]]) -> None:
        """Record the reasons."""
        self.retried |= {one.work: one.reason for one in later}


def test_a_batch_is_written_once_and_an_empty_one_not_at_all() -> None:
    """Nothing is split or retried without a failure."""
    worker = Numbers({}, {})
    assert (worker.step(0), worker.writes) == (0, 0)
    assert (worker.step(4), worker.writes, worker.written, worker.retried) == (4, 1, [0, 1, 2, 3], {})


@pytest.mark.req("AMB-45")
def test_only_the_failing_items_are_retried() -> None:
    """Each keeps its own reason, whether its evaluation or its write failed."""
    unreadable = OwnerUnreadable("metering", "read", "bad question", is_outage=False)
    worker = Numbers({1: KeyError(), 2: unreadable}, {4: Stale(), 6: NotCovered()})
    assert worker.step(8) == 8
    assert worker.written == [0, 3, 5, 7]
    assert worker.retried == {1: "processing_failed", 2: "owner_unreadable", 6: "not_covered"}
    assert worker.waiting == dict.fromkeys(worker.retried.values(), 1)


def test_an_unhandled_error_fails_the_step_after_the_other_items_are_settled() -> None:
    """The failing item is neither written nor released."""
    worker = Numbers({}, {0: ZeroDivisionError(), 2: NotCovered()})
    with pytest.raises(ZeroDivisionError):
        worker.step(4)
    assert (worker.written, worker.retried) == ([1, 3], {2: "not_covered"})


@pytest.mark.parametrize("stage", ["evaluate", "write"])
def test_a_lost_database_fails_the_step_without_splitting_the_batch(stage: str) -> None:
    """No item gets a retry reason."""
    lost = {3: psycopg.OperationalError()}
    worker = Numbers(lost, {}) if stage == "evaluate" else Numbers({}, lost)
    with pytest.raises(psycopg.OperationalError):
        worker.step(4)
    assert (worker.writes, worker.written, worker.retried) == (int(stage == "write"), [], {})
