"""Actions on routes: add and remove a consumer; rename the application, a destination or a consumer."""

from hypothesis import strategies as st

from tests.operations import shop
from tests.operations.model import JOB, TRAFFIC, Model, action

APPLICATION = f"{shop.__name__}:deployed"


def _can_add(model: Model) -> bool:
    """A consumer that was restored while it had no route could not be reconciled in time."""
    return "ledger" not in model.release.routed.union(*model.unreconciled.values())


class Routes(Model):
    """Each rename is first tried carelessly. The operator takes the guide's safe steps only if that is refused."""

    @action(when=_can_add)
    def add_route(self):
        """Add a consumer and give it the history before its dispatcher starts."""
        self.release.routed.add("ledger")
        self.deploy()
        self.send_history("ledger", "undelivered")

    @action(1, when=lambda self: "ledger" in self.release.routed)
    def remove_route(self):
        """Remove a consumer and retire its backlog."""
        self.reconcile_all()
        self.release.routed.remove("ledger")
        self.deploy()
        self.retire_ledger()

    @action(1, when=lambda self: self.release.application == "shop" and not self.release.names_producer)
    def rename_application(self):
        """Its name is the producer's name, unless it declares another."""
        self.release.application = "store"
        if not self._try_rename():
            self.release.producer = "shop"
            self.deploy()

    @action(
        when=lambda self: all(role == name for role, name in self.release.destinations.items()),
        role=st.sampled_from(["search", "search", "billing"]),
        with_consumer=st.sampled_from([False, False, True]),
        meanwhile=TRAFFIC,
    )
    def rename_destination(self, role, *, with_consumer=False, meanwhile=()):
        """A consumer with a new name has no receipts, so earlier backups and history are of no use to it."""
        if with_consumer:
            self.backups.clear()
            self.first_replayable[role] = self.step + 1
        self.replace_destination(role, f"{role}-2" if with_consumer else role, meanwhile)

    def replace_destination(self, role: str, consumer: str, meanwhile=()) -> None:
        """Run the old and the new inbox together until the old destination has drained."""
        self.reconcile_all()
        release, old, new = self.release, self.destination(role), f"{role}-2"
        self.draining = role, release.consumers[role], old
        release.consumers[role], release.destinations[role] = consumer, new
        if not self._try_rename():
            self.site.succeed(f"routes apply {APPLICATION} --exclusive --register-only")
            self.site.succeed(f"destination pause {new}")
            self.deploy()
        self.trade(meanwhile)
        self.drain(old)
        self._stop()
        self.draining = None
        self.site.succeed(f"destination resume {new}")

    def deploy(self) -> None:
        """Apply the release's routes. The consumer obtains them from the dispatcher, also after a restore."""
        self._build()
        self.site.succeed(f"routes apply {APPLICATION} --exclusive")

    def retire_ledger(self) -> None:
        """End the backlog of the destination whose route was removed."""
        self.site.succeed(f"destination retire ledger {JOB}")
        self.oracle.retire([one for one in self.oracle.outbox.owed if one[0] == "ledger"])

    def _try_rename(self) -> bool:
        self._build()
        plan = self.site.run(f"routes plan {APPLICATION} --exclusive --check")
        assert (plan.code, bool(plan.document["renames"])) == (7, True), f"rename unreported: {plan.stdout}"
        return self.site.run(f"routes apply {APPLICATION} --exclusive").code == 0

    def _build(self) -> None:
        self._stop()
        self.application, self.event_class = self.release.build()
        shop.deployed = self.application

    def _stop(self) -> None:
        self.processes.stop_dispatcher()
        self.processes.stop_consumers()
