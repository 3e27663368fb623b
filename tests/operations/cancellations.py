"""Actions of the application on its waiting events: cancel and replace."""

from functools import partial
from unittest.mock import patch

from hypothesis import strategies as st

import seapost
from tests.operations.model import KEYS, PICKS, Model, Sale, action

DELAYS = st.sampled_from([0, 1, 60, 200])


class Cancellations(Model):
    """To the oracle, a cancelled event was never committed. So no replay, rebuild or proof may need or send it."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self._names: dict[str, int] = {}
        self._cancelled: set[int] = set()
        self._restores = 0

    @action(when=lambda self: self._cancellable(), pick=PICKS, is_rolled_back=st.sampled_from([False] * 4 + [True]))
    def cancel(self, pick=0, *, is_rolled_back=False):
        """Cancel one of the last events by its ID, whether or not it still waits."""
        steps = self._cancellable()[:4]
        self._cancel(steps[pick % len(steps)], is_rolled_back=is_rolled_back)

    @action(key=KEYS, delay_days=DELAYS)
    def sell_and_cancel(self, key, delay_days=0):
        """Without a delay, this races with a running dispatcher. Meanwhile the key gets another event."""
        self._sell(Sale(key, "commit", delay_days))
        step = self.step
        self._sell(Sale(key))
        self._cancel(step)

    @action(3, key=KEYS, delays=st.lists(DELAYS, min_size=1, max_size=3))
    def move(self, key, delays):
        """Replace the key's reminder, each time with another delay."""
        name = f"reminder:{key}:{self._restores}"
        for delay_days in delays:
            answers: list[seapost.Replacement] = []
            with patch("seapost.append", partial(_replace, answers, name)):
                self._sell(Sale(key, "commit", delay_days))
            if (previous := self._names.get(name)) is None:
                assert answers[0].previous == "not_found", f"replaced a stranger: {answers}"
            else:
                self._accept(previous, answers[0].previous)
            self._names[name] = self.step

    def check(self) -> None:
        """No consumer has a cancelled event."""
        super().check()
        applied = {row.step for row in (*self.oracle.rows, *(self._feed.rows if self._subscriber else ()))}
        assert not (found := applied & self._cancelled), f"applied after cancellation: {found}"

    def forget_maintenance(self) -> None:
        """The producer was restored, which undoes the cancellations since its backup."""
        super().forget_maintenance()
        self._cancelled -= self.oracle.outbox.steps
        self._restores += 1

    def _cancellable(self) -> list[int]:
        """A restored producer does not know that a due event was delivered after its backup."""
        steps = (self.oracle.outbox.steps | self._cancelled) - self.revived
        return sorted(steps, reverse=True)

    def _cancel(self, step: int, *, is_rolled_back: bool = False) -> None:
        connection = self.site.connection("producer")
        with connection.transaction(force_rollback=is_rolled_back):
            answer = seapost.cancel(connection, self.oracle.events[step].event_id)
        if not is_rolled_back:
            self._accept(step, answer)

    def _accept(self, step: int, answer: str) -> None:
        self.history.append(f"    step {step}: {answer}")
        outbox = self.oracle.outbox
        owed = {one for one in outbox.owed if one[1] == step}
        if owed and self.oracle.events[step].due_day > self.site.day:
            assert answer == "cancelled", f"not cancelled in time: {step} is {answer}"
        if answer == "already_cancelled":
            assert step in self._cancelled, f"never cancelled: {step}"
        elif answer == "cancelled":
            assert step not in self._cancelled, f"cancelled twice: {step}"
            self._cancelled.add(step)
            outbox.steps.discard(step)
            outbox.owed -= owed
            if self.release.has_stream or self.release.names_producer:  # their consumers would refuse its return
                self.backups.pop("producer", None)


def _replace(answers: list[seapost.Replacement], name: str, connection, event, **options) -> None:
    answers.append(seapost.replace(connection, event, name=name, **options))
