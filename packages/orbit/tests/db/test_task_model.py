"""The task automaton of section 26.1 as a model beside the real database (T-P04 for tasks, T-P01)."""

from collections.abc import Generator
from contextlib import contextmanager
from typing import Any, Final

import psycopg
import pytest
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    Bundle,
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)
from psycopg import Connection

from packages.orbit.tests.kit.modelled import Modelled
from packages.orbit.tests.kit.platform import ANY_REQUEST, Held, Platform, assert_tasks_whole, found
from tests.kit.database import TestDatabase

FINAL: Final = {"succeeded", "failed", "cancelled"}
STOP: Final = '{"error":"WorkerStopped"}'
AUDITED: Final = {
    "submit": "task.submitted",
    "claim": "task.claimed",
    "confirm": "task.result.confirmed",
    "cancel": "task.cancelled",
    "resolve": "task.resolved",
    "rerun": "task.rerun",
    "recover": "task.attempt.recovered",
}


class TaskMachine(RuleBasedStateMachine):
    """Random operations on a few tasks of one queue; after each, database and model agree."""

    connection: Connection[Any]
    tasks = Bundle("tasks")

    @initialize()
    def begin(self) -> None:
        """Start in a namespace of its own."""
        self.platform = Platform(self.connection, found(self.connection))
        self.cancelled: set[str | None] = set()
        self.known: list[Modelled] = []
        self.journal: list[tuple[int, str, str]] = []
        self.audits = dict.fromkeys(AUDITED.values(), 0)

    @rule(target=tasks, policy=st.sampled_from(["safe", "unsafe"]), attempts=st.integers(1, 3))
    def submit(self, policy: str, attempts: int) -> Modelled:
        """Submit a task."""
        task = Modelled(self.platform.submitted(policy=policy, max_attempts=attempts), policy, attempts)
        self.known.append(task)
        self._audit("submit")
        return task

    @rule(target=tasks)
    def schedule(self) -> Modelled:
        """Submit a task that starts next week, which no claim may take."""
        query = (
            "select response_json::json ->> 'task_id'"
            " from orbit.task_submit_v2(%s, %s, '1', 'safe', 1, gen_random_uuid()::text, %s, now() + interval '7 days')"
        )
        task_id = self.platform.value(query, self.platform.place.token_sha256, self.platform.queue, ANY_REQUEST)
        self.known.append(Modelled(task_id, "safe", 1, deferred=True))
        self._audit("submit")
        return self.known[-1]

    @rule(wanted=st.booleans())
    def take_turns(self, wanted: bool) -> None:
        """Switch turns on or off, which changes neither how many tasks start nor how they end."""
        self.platform.take_turns(wanted=wanted)

    @rule(maximum=st.integers(1, 3))
    def claim(self, maximum: int) -> None:
        """Claim: the oldest ready tasks, and no others."""
        self.platform.make_ready()
        ready = [task for task in self.known if task.state == "queued" and not task.deferred]
        claimed = self.platform.claim(maximum)
        suspects = any(task.suspect for task in ready) and not any(task.suspect and task.held for task in self.known)
        assert len(claimed) == min(maximum, sum(not task.suspect for task in ready) + suspects)
        for held in claimed:
            (task,) = (task for task in ready if task.task_id == held.task_id)
            task.attempts += 1
            assert held.number == task.attempts
            task.held, task.lost, task.current = held, False, held.attempt_id
            task.excused = False
            self._move(task, "running", "task.started")
            self._audit("claim")
        assert sum(task.suspect for task in self.known if task.held) <= 1

    @rule(
        task=tasks,
        outcome=st.sampled_from(["succeeded", "failed"]),
        effect=st.sampled_from(["none", "unknown"]),
        retryable=st.booleans(),
        result=st.sampled_from([None, "null", "1.00", STOP]),
    )
    def confirm(self, task: Modelled, outcome: str, effect: str, retryable: bool, result: str | None) -> None:
        """Confirm the attempt that runs, or one that has ended."""
        said = (outcome, effect, retryable, result)
        held = task.held or (task.old[-1] if task.old else None)
        if held is None:
            return
        is_awaited = (
            task.state == "needs_review" and task.current == held.attempt_id and task.current not in task.receipts
        )
        if task.held is None and not (is_awaited and (outcome, effect) != ("failed", "unknown")):
            self._confirm_ended(task, held, said)
            return
        confirmed = self.platform.confirm(held, outcome, effect=effect, retryable=retryable, result=result)
        task.receipts[held.attempt_id] = (said, confirmed.text)
        assert not confirmed.replayed
        if (outcome, result) == ("failed", STOP):
            task.spare_attempt()
        if outcome == "succeeded":
            self._end(task, "succeeded", result=result)
        elif effect == "unknown" and task.policy == "unsafe":
            self._end(task, "needs_review", uncertain=True, result=result)
        elif held.attempt_id in self.cancelled:
            self._end(task, "failed", result=result)
        elif (retryable or effect == "unknown") and task.has_attempts:
            self._end(task, "queued")
        else:
            self._end(task, "failed", uncertain=effect == "unknown", result=result)
        assert confirmed.sequence == (None if task.state == "queued" else len(self.journal))
        self._audit("confirm")

    def _confirm_ended(self, task: Modelled, held: Held, said: tuple[str, str, bool, str | None]) -> None:
        outcome, effect, retryable, result = said
        with _refused() as codes:
            again = self.platform.confirm(held, outcome, effect=effect, retryable=retryable, result=result)
            assert (again.text, again.replayed) == (task.receipts[held.attempt_id][1], True)
        known = task.receipts.get(held.attempt_id)
        expected = ["OB010"] if known is None else [] if known[0] == said else ["OB011"]
        assert codes == expected

    @rule(task=tasks, progress=st.sampled_from([None, 1, 2]))
    def heartbeat(self, task: Modelled, progress: int | None) -> None:
        """Renew: only the attempt that runs, and it is not lost any more."""
        held = task.held or (task.old[-1] if task.old else None)
        if held is None:
            return
        with _refused() as codes:
            self.platform.heartbeat(held, None if progress is None else str(progress))
        assert codes == ([] if task.held else ["OB010"])
        task.progress = (progress or task.progress) if task.held else None
        task.lost = False

    @rule(task=tasks)
    def lose(self, task: Modelled) -> None:
        """Let the lease of the attempt run out."""
        if task.held is not None:
            self.platform.lose(task.held)
            task.lost = True

    @rule(task=tasks)
    def recover(self, task: Modelled) -> None:
        """Recover the attempt: only when it is lost."""
        held = task.held or (task.old[-1] if task.old else None)
        if held is None:
            return
        recovered = self.platform.recover(held)[0]
        assert recovered == task.lost
        if not recovered:
            return
        if not task.excused:
            for other in (other for other in self.known if other.held and other is not task):
                task.excused |= other.losses >= task.losses
                other.excused |= task.losses >= other.losses
        task.losses += 1
        if task.policy == "safe" and task.excused and not task.has_attempts:
            task.suspect |= task.spare_attempt()
        if task.policy == "unsafe":
            self._end(task, "needs_review", uncertain=True)
        elif task.has_attempts:
            self._end(task, "queued")
        else:
            self._end(task, "failed", uncertain=True)
        self._audit("recover")

    @precondition(lambda self: self.known)
    @rule(times=st.integers(1, 3))
    def crash(self, times: int) -> None:
        """Kill the worker with all that it can claim, which reaches suspects in one step."""
        for _ in range(times):
            self.claim(3)
            for task in [task for task in self.known if task.held]:
                self.lose(task)
                self.recover(task)

    @rule(task=tasks, stale=st.booleans())
    def cancel(self, task: Modelled, stale: bool) -> None:
        """Cancel with the right revision or another."""
        with _refused() as codes:
            self.platform.cancel(task.task_id, task.revision + stale)
        in_review = task.state == "needs_review"
        if task.state in {"succeeded", "failed"} or (in_review and task.current in task.receipts):
            assert codes == ["OB012"]
        elif stale:
            assert codes == ["OB014"]
        elif task.state == "cancelled" or (in_review and task.current in self.cancelled):
            assert codes == []
        else:
            assert codes == []
            self.cancelled.add(task.current)
            task.left_out_as = "cancelled"
            review = task.state == "running" and task.policy == "unsafe"
            review = review or task.uncertain  # a rerun that has not started
            if not in_review:
                self._end(task, "needs_review" if review else "cancelled", uncertain=review)
            self._audit("cancel")

    @rule(
        task=tasks,
        outcome=st.sampled_from(sorted(FINAL)),
        given=st.booleans(),
        result=st.sampled_from(["null", "2.00"]),
        stale=st.booleans(),
    )
    def resolve(self, task: Modelled, outcome: str, given: bool, result: str, stale: bool) -> None:
        """Resolve with the right revision or another."""
        with _refused() as codes:
            self.platform.resolve(task.task_id, task.revision + stale, outcome, given=given, result=result)
        if task.state != "needs_review":
            assert codes == ["OB012"]
        elif stale:
            assert codes == ["OB014"]
        else:
            assert codes == []
            self._end(task, outcome, result=result if given else None if outcome == "succeeded" else task.result)
            task.left_out_as = task.left_out_as or ("resolved" if outcome == "failed" else None)
            self._audit("resolve")

    @rule(task=tasks, stale=st.booleans(), by_operator=st.booleans())
    def rerun(self, task: Modelled, stale: bool, by_operator: bool) -> None:
        """Rerun with the right revision or another; the journal gains and loses nothing."""
        before, revision = self.platform.journal(), task.revision + stale
        with _refused() as codes:
            if by_operator:
                self.platform.rows("select orbit.admin_rerun_task_v2(%s, %s, 'fixed', false)", task.task_id, revision)
            else:
                self.platform.rerun(task.task_id, revision)
        assert self.platform.journal() == before
        if task.state not in {"needs_review", "failed"}:
            assert codes == ["OB012"]
        elif stale:
            assert codes == ["OB014"]
        else:
            assert codes == []
            task.max_attempts += not task.has_attempts
            task.suspect = False
            self._end(task, "queued", uncertain=task.state == "needs_review")
            task.left_out_as = None
            self._audit("rerun")

    @precondition(lambda self: any(task.held for task in self.known))
    @rule(effect=st.sampled_from(["none", "unknown"]), lost=st.booleans(), cancels=st.booleans())
    def fail_and_rerun(self, effect: str, lost: bool, cancels: bool) -> None:
        """Reach a rerun in one step, and start the new attempt or cancel first."""
        task = next(task for task in self.known if task.held)
        if lost:
            self.lose(task)
            self.recover(task)
        else:
            self.confirm(task, "failed", effect, retryable=False, result="1.00")
        self.rerun(task, stale=False, by_operator=lost)
        if cancels:
            self.cancel(task, stale=False)
        self.claim(3)
        self.return_late(task)

    @rule(task=tasks)
    def return_late(self, task: Modelled) -> None:
        """The worker of an ended attempt changes nothing, unless a review still waits for its result (TSK-10)."""
        for held in task.old:
            if held.attempt_id == task.current:
                self.confirm(task, "succeeded", "none", retryable=False, result="1.00")
            else:
                self._confirm_ended(task, held, ("succeeded", "none", False, "1.00"))
            with _refused() as codes:
                self.platform.heartbeat(held)
            assert codes == ["OB010"]

    @invariant()
    def a_selection_leaves_out_what_was_cancelled_or_resolved(self) -> None:
        """Since its last rerun, whatever became of it."""
        query = "select * from orbit.admin_left_out_tasks_v1(%s)"
        found = self.platform.rows(query, [one.task_id for one in self.known])
        assert found == [(task.task_id, task.left_out_as) for task in self.known if task.left_out_as]

    @invariant()
    def the_database_agrees(self) -> None:
        """Tasks, events, journal and audit counts are those of the model, and everything is whole."""
        rows = self.platform.rows(
            "select t.task_id, t.state, t.revision, t.attempt_count, t.effect_uncertain, t.current_attempt_id,"
            " t.max_attempts, t.result_json,"
            " array(select e.type::text from orbit.events as e where e.task_id = t.task_id"
            " order by e.task_revision) from orbit.tasks as t where t.namespace_id = %s order by t.task_id",
            self.platform.place.namespace_id,
        )
        assert rows == [
            (t.task_id, t.state, t.revision, t.attempts, t.uncertain, t.current, t.max_attempts, t.result, t.events)
            for t in sorted(self.known, key=lambda task: task.task_id)
        ]
        assert [(row[0], row[2], row[3]) for row in self.platform.journal()] == self.journal
        counts = dict(
            self.platform.rows(
                "select action, count(*) from orbit.audit_log where namespace_id = %s and action = any(%s) group by 1",
                self.platform.place.namespace_id,
                list(self.audits),
            )
        )
        assert counts == {action: number for action, number in self.audits.items() if number}
        assert all(self.platform.task(task.task_id).get("progress") == task.progress for task in self.known)
        assert_tasks_whole(self.connection)

    def _end(self, task: Modelled, state: str, *, uncertain: bool = False, result: str | None = None) -> None:
        if task.held is not None:
            task.old.append(task.held)
        task.held, task.lost, task.uncertain, task.result = None, False, uncertain, result
        task.progress = None
        event = "task.requeued" if state == "queued" else f"task.{state}"
        if state == "queued":
            task.current = None
        else:
            self.journal.append((len(self.journal) + 1, task.task_id, event))
        self._move(task, state, event)

    def _move(self, task: Modelled, state: str, event: str) -> None:
        task.state = state
        task.revision += 1
        task.events.append(event)

    def _audit(self, verb: str) -> None:
        self.audits[AUDITED[verb]] += 1


@contextmanager
def _refused() -> Generator[list[str | None]]:
    """Collect the code of a refusal; no code for none."""
    codes: list[str | None] = []
    try:
        yield codes
    except psycopg.Error as error:
        codes.append(error.sqlstate)


@pytest.mark.scenario
@pytest.mark.req("orbit:TSK-02", "orbit:TSK-03", "orbit:TSK-22", "orbit:T-P01", "orbit:T-P04", "orbit:AUD-05")
def test_the_database_is_the_automaton(orbit_database: TestDatabase) -> None:
    """Random walks over tasks of one queue: states, revisions, events, journal, receipts and audit counts agree."""
    owner = orbit_database.connect(autocommit=True)

    class Machine(TaskMachine):
        connection = owner

    run_state_machine_as_test(
        Machine,
        settings=settings(
            max_examples=40, stateful_step_count=40, deadline=None, suppress_health_check=[HealthCheck.too_slow]
        ),
    )


@pytest.mark.req("orbit:TSK-10")
def test_a_late_result_ends_the_review_of_a_cancelled_unsafe_task(orbit_database: TestDatabase) -> None:
    """The cancel leaves the effect in doubt, and the attempt's own result settles it."""
    machine = TaskMachine()
    machine.connection = orbit_database.connect(autocommit=True)
    machine.begin()
    task = machine.submit("unsafe", 1)
    machine.claim(1)
    machine.cancel(task, stale=False)
    machine.return_late(task)
    machine.the_database_agrees()
    assert task.events[-2:] == ["task.needs_review", "task.succeeded"]
