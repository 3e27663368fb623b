"""The action that replaces archives with `delete_after_days`."""

from tests.kit.residue import tables_with
from tests.operations.model import action
from tests.operations.retention import Retention
from tests.operations.site import KEEP_DAYS, SIDES


class Deletion(Retention):
    """An event is deleted once it is old and nothing needs it, and leaves no text. Any other old event is named."""

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self._deletes = False
        self._watched: set[int] = set()
        """The steps that were stored at the last check under this policy."""

    @action(2, when=lambda self: not self._deletes and not hasattr(self, "place"))
    def delete_instead(self):
        """Earlier archives stay readable. A model with a projection would be refused."""
        self.site.policy["delete_after_days"] = KEEP_DAYS
        self.horizon_days = self.horizon_days or 2 * KEEP_DAYS
        self._deletes, self._watched = True, self._stored()
        self._pass(1)

    def check(self) -> None:
        """Nothing young or owed is deleted."""
        if self._deletes:
            stored, oracle = self._stored(), self.oracle
            for step in (self._watched - stored) & oracle.outbox.steps:
                assert oracle.events[step].day + KEEP_DAYS <= self.site.day, f"deleted early: {step}"
                owed = {one for one in oracle.missing() if one[1] == step} - oracle.seen
                assert owed <= self._applied_now(), f"deleted but owed: {owed}"
                for side in SIDES:
                    for text in (f'"step":{step}}}', f'at step {step}"'):
                        assert not (found := tables_with(self.site.connection(side), text)), f"text left: {found}"
                self._destroyed.add(step)
            self._watched = stored
        super().check()

    def _applied_now(self) -> set[tuple[str, int]]:
        return set(self.site.rows("consumer", "select role, step from public.applied"))

    def verify_end(self) -> None:
        """The last maintenance deletes too."""
        self._set_policy()
        super().verify_end()

    def _set_policy(self) -> None:
        for flag in ("", "--consumer") * self._deletes:  # a restore may have brought back the archive policy
            self.site.succeed(f"retention set --delete-after-days {KEEP_DAYS} {flag}")

    def _pass(self, days: int) -> None:
        self._set_policy()
        super()._pass(days)
        if self._deletes:
            late = {step for step in self._stored() if self.oracle.events[step].day + KEEP_DAYS < self.site.day}
            named = self.site.succeed("status")["overdue"]
            assert sum(int(line.split()[0]) for line in named) >= len(late), f"overdue unseen: {late}, {named}"
            assert not any("not_deleted" in line for line in named), f"not deleted: {named}"
