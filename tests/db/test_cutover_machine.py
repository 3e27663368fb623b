"""Switches back and forth, one step at a time, with appends, deliveries and feeds between any two of them.

Whatever the order, readers never see less than before, and in the end both versions hold every event once.
"""

import asyncio
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from datetime import timedelta
from hashlib import sha256
from typing import ClassVar, Final
from uuid import UUID

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test

from seapost.database.pool import SyncPool, open_sync_pool
from seapost.model.delivery import Claim
from seapost.model.errors import NotReady
from seapost.model.outcome import Acknowledged
from seapost.projections.completeness import prove
from seapost.projections.feed import Feed
from seapost.store import projection_cutover as store
from seapost.store import projection_feed
from tests.kit import accounts as kit
from tests.kit.cutovers import current
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.two_versions import onlooker, two_versions

__all__ = ["onlooker", "two_versions"]

OTHER: Final = {"1": "2", "2": "1"}
HISTORY: Final = settings(
    max_examples=12,
    stateful_step_count=30,
    deadline=None,
    phases=(Phase.explicit, Phase.generate),  # what happened stays, so that a shorter history would be another one
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture],
)


class SwitchMachine(RuleBasedStateMachine):
    """See the module; the database and everything appended to it go on from one history to the next."""

    database: ClassVar[TestDatabase]
    kernel: ClassVar[Kernel]
    pool: ClassVar[SyncPool]
    appended: ClassVar[list[bytes]]
    revisions: ClassVar[Counter[str]]
    definitions: ClassVar[Iterator[int]]

    def __init__(self) -> None:
        super().__init__()
        self.token: UUID | None = None
        self.frozen: store.Frozen | None = None
        self.is_stopped = False
        self.seen = 0
        self.applied: list[Claim] = []

    @rule(account=st.sampled_from("abcd"), amount=st.integers(-9, 9))
    def append(self, account: str, amount: int) -> None:
        """An application moves money; the event freezes the version that is active now."""
        self.revisions[account] += 1
        self.appended.append(kit.moved(account, self.revisions[account], amount))
        self.kernel.append(self.appended[-1])

    @rule(limit=st.integers(1, 5))
    def deliver(self, limit: int) -> None:
        """A dispatcher carries some events to the versions that they froze."""
        self._delivered(limit)

    @precondition(lambda self: self.token is None)
    @rule(version=st.sampled_from("12"))
    def follow(self, version: str) -> None:
        """A version is fed what no delivery brings it."""
        self._feed(version).once()

    @rule()
    def step(self) -> None:
        """The switch takes its next step, or finds that it cannot yet."""
        version = OTHER[current(self.kernel)]
        if self.token is None:
            self.token = self._begun(version)
        elif self.frozen is None:
            with suppress(NotReady):  # it has not begun to follow
                self.frozen = store.freeze(self.kernel.connection, name=kit.NAME, token=self.token, rest_max=1_000)
        elif not self.is_stopped:
            self._bounded(version, self.frozen).catch_up()
            with suppress(NotReady):  # a delivery brings the rest
                store.stop_active(self.kernel.connection, name=kit.NAME, token=self.token)
                self.is_stopped = True
        else:
            self._switch(version, self.token)

    @precondition(lambda self: self.token is not None)
    @rule()
    def abandon(self) -> None:
        """An operator gives the switch up."""
        assert self.token is not None
        store.abandon(self.kernel.connection, name=kit.NAME, token=self.token, actor="tester")
        self.token, self.frozen, self.is_stopped = None, None, False

    @invariant()
    def readers_lose_nothing(self) -> None:
        """What readers see only grows, whichever version they are pointed at."""
        seen = sum(revision for _, revision, _, _ in kit.balances(self.kernel, current(self.kernel)))
        assert seen >= self.seen
        self.seen = seen

    def teardown(self) -> None:
        """Let everything arrive: both versions hold every event once."""
        if self.token is not None:
            self.abandon()
        while self._delivered(1_000) + sum(self._feed(version).once() for version in OTHER):
            pass
        assert self.kernel.rows("select event_id from seapost.outbox_deliveries where status <> 'acknowledged'") == []
        for version in OTHER:
            assert kit.balances(self.kernel, version) == kit.fold_of(self.appended)
            assert kit.receipts(self.kernel, version) == len(self.appended)

    def _delivered(self, limit: int) -> int:
        """How many deliveries were due; a version that turns one away gets it again.

        The last batch is acknowledged only now, so that any step can fall between its commit and that. Until then
        its leases hold the line.
        """
        if self.applied:
            assert self.kernel.acknowledge(*self.applied, receipt_type="ProjectionAppliedReceipt") == []
            self.applied.clear()
        claims = self.kernel.claim(kit.DESTINATION, limit=limit)
        for claim in claims:
            target = claim.member.projection
            assert target is not None
            [outcome] = asyncio.run(kit.deliver(self.database, kit.accounts(target.version), claim))
            if isinstance(outcome, Acknowledged):
                self.applied.append(claim)
            else:
                self.kernel.retry(claim)
        return len(claims)

    def _begun(self, version: str) -> UUID:
        name = str(next(self.definitions))
        definition = kit.definition(name, projection_version=version)
        self.kernel.register(definition)
        return store.begin(
            self.kernel.connection,
            target=kit.accounts(version).target,
            delivery_set_version=name,
            definition_digest=sha256(definition).digest(),
            producers=[],
            actor="tester",
        )

    def _switch(self, version: str, token: UUID) -> None:
        connection = self.kernel.connection
        manifest = prove(connection, kit.accounts(version)).digest
        store.switch(
            connection,
            name=kit.NAME,
            token=token,
            manifest_digest=manifest,
            rollback=timedelta(days=1),
            actor="tester",
        )
        store.finish(connection, name=kit.NAME, token=token, actor="tester")
        self.token, self.frozen, self.is_stopped = None, None, False

    def _feed(self, version: str) -> Feed:
        """The feed of a version, under a claim of its own."""
        projection = kit.accounts(version)
        projection.inbox.close()
        with self.pool.connection() as connection:
            token = projection_feed.claim(connection, target=projection.target, actor="feeder")
        return Feed(projection, self.pool, token)

    def _bounded(self, version: str, frozen: store.Frozen) -> Feed:
        projection = kit.accounts(version)
        projection.inbox.close()
        return Feed(projection, self.pool, frozen.claim_token, is_bounded=True)


@pytest.mark.scenario
@pytest.mark.req("ORD-15", "ORD-16", "ORD-17", "ORD-18", "SET-31", "SET-32", "AMB-39", "F41")
@pytest.mark.timeout(300)
def test_a_switch_among_appends_loses_and_doubles_nothing(database: TestDatabase, kernel: Kernel) -> None:
    """Random histories; a failure prints the steps that led to it."""
    assert kit.rebuild(database, kit.accounts("2")).state == "shadow"
    with open_sync_pool(database.dsn, part="feed", role=kit.ROLE) as pool:
        SwitchMachine.database, SwitchMachine.kernel, SwitchMachine.pool = database, kernel, pool
        SwitchMachine.appended, SwitchMachine.revisions = [], Counter()
        SwitchMachine.definitions = iter(range(100, 100_000))
        run_state_machine_as_test(SwitchMachine, settings=HISTORY)
