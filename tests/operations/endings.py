"""The action by which the application, or a destination's age, ends a delivery."""

from unittest.mock import patch

from hypothesis import strategies as st

from tests.operations import shop
from tests.operations.model import KEYS, ROLES, Model, Sale, action
from tests.operations.processes import DESTINATION


class Endings(Model):
    """From then on the oracle treats it as any retirement, through replays, restores, archives and deletion."""

    @action(2, role=ROLES, key=KEYS, by_age=st.booleans())
    def end_delivery(self, role, key, by_age):
        """A handler raises `Retire`, or fails when its event is older than `retire_after_seconds`."""
        role, by_age = self.routed(role), by_age and not hasattr(self, "place")  # a projection's gaps would age too
        self.trade(["stop"])
        self.bugs.clear()
        shop.failed.clear()
        self.trade([Sale(key, f"{role}:{'crash' if by_age else 'retire'}")])
        step = self.step
        with patch.dict(DESTINATION, {"retire_after_seconds": 86_400} if by_age else {}):
            self.site.go_to(self.site.day + 2 * by_age)
            self.trade([Sale(key), "deliver", "stop"])
        self.bugs.clear()
        command = f"delivery list --state retired --destination {self.destination(role)} --limit 1000"
        listed = {one["eventId"]: one["cause"] for one in self.site.succeed(command)["deliveries"]}
        cause = listed.get(str(self.oracle.events[step].event_id))
        if (role, step) in shop.failed:  # a pause, a hold or an earlier event may have kept it from its handler
            assert cause == f"handler-{'RuntimeError' if by_age else 'Retire'}", f"not ended: {step}: {cause}"
            self.oracle.retire([(role, step)])
        else:
            assert cause is None, f"ended untried: {step}: {cause}"
