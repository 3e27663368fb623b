"""A consumer's horizon follows delivery, is known to its outboxes, and says what holds it back."""

import pytest

from seapost.database.installer import GuardLevel
from seapost.runtime import maintain
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.store import horizons
from tests.db.retention.test_maintenance import DAY, policy, receive
from tests.kit import builders, old_events
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.commands import seapost
from tests.kit.kernel import Kernel, refused
from tests.kit.redelivery import Jobs

pytestmark = pytest.mark.req("RET-10", "RET-12")
CONSUMER = "billing_consumer"
HOLD = "select seapost.retention_hold_v1('aggregate', null, 'order', 'other', null, null, 'lawsuit', 'ada')"


class Site:
    """An outbox and a consumer's database on one calendar, with three events of day 0."""

    def __init__(self, database, kernel, remote, root):
        self.database, self.kernel, self.remote, self.root = database, kernel, remote, root
        self.consumer = Kernel(remote.connect(autocommit=True))
        self.clock, self.remote_clock = Clock(kernel.connection), Clock(self.consumer.connection)
        self.sent = old_events.envelopes(self.clock.now, 3)
        self.ids = [builders.event_id_of(one) for one in self.sent]
        old_events.split(kernel)
        kernel.append(*self.sent)

    def deliver(self, *, quarantine=None):
        """Deliver what is due, except one event."""
        claims = self.kernel.claim()
        for claim in claims:
            if claim.fence.event_id == quarantine:
                self.kernel.quarantine(claim)
            else:
                self.kernel.acknowledge(claim)
                receive(self.consumer, [claim.envelope], self.clock.now)

    def wait(self, days):
        """Let days pass."""
        self.remote_clock.set(self.clock.advance(days * DAY))

    def maintain(self):
        """Run a pass in which no step fails."""
        reports = maintain(settings=policy(self.database, self.root, self.remote))
        assert [one.problems for one in reports.values()] == [[], []]
        return reports

    def horizon(self):
        """The consumer's real horizon."""
        return self.consumer.value("select (select event_id from seapost.inbox_horizon)")

    def run(self, *arguments, **changes):
        """Run a command under the same policy."""
        env = {"SEAPOST_DATABASE_DSN": self.database.dsn, "SEAPOST_CONSUMER_DSN": self.remote.dsn}
        given = {"ARCHIVE_TO": str(self.root), "DRILL_DSN": self.remote.dsn, "KEEP_DAYS": "30", "HORIZON_DAYS": "45"}
        env |= {f"SEAPOST_MAINTENANCE_{name}": value for name, value in given.items()}
        return seapost(*arguments, "--json", folder=self.root, env=env | changes)


@pytest.fixture
def site(database, lean_kernel, database_server, tmp_path):
    """Give a `Site`."""
    remote = database_server.create(GuardLevel.LEAN)
    yield Site(database, lean_kernel, remote, tmp_path)
    database_server.drop(remote)


@pytest.mark.scenario
async def test_what_holds_the_horizon_is_named_until_it_is_gone(site):
    """A quarantine makes `maintain` exit with 8. After its late delivery, the event is remembered for a full period."""
    site.deliver(quarantine=site.ids[1])
    site.wait(100)
    done = site.run("maintain")
    assert (done.code, site.horizon()) == (ExitCode.PARTIAL, site.ids[0]), done
    for section in ("database", "consumer"):
        [line] = done.document[section]["leftOut"]
        assert str(site.ids[1]) in line
        assert "quarantined" in line
    plan = site.run("retention", "plan", SEAPOST_DATABASE_ROLE="seapost_auditor").document
    [shown] = [one for one in plan["horizons"] if one["consumer"] == CONSUMER]
    assert shown["eventId"] == str(site.ids[0])
    assert shown["heldBy"] == [
        {"destination": BILLING, "reason": "quarantined", "eventId": str(site.ids[1]), "count": 1}
    ]

    assert await (await Jobs.open(site.database)).run() == 1
    site.deliver()
    done = site.run("maintain")
    assert (done.code, site.horizon()) == (ExitCode.DONE, site.ids[0]), done
    site.wait(47)
    assert (site.maintain()["consumer"].receipts_expired, site.horizon()) == (2, site.ids[2])


@pytest.mark.scenario
def test_a_late_delivery_can_be_repeated_after_a_restore(site):
    """The consumer has lost its receipt. Neither side's horizon gives the event up, before or after its purge."""
    first, late, last = sorted(site.kernel.claim(), key=lambda one: one.fence.event_id)
    site.kernel.acknowledge(first, last)
    site.kernel.retry(late)
    receive(site.consumer, [first.envelope, last.envelope], site.clock.now)
    site.wait(100)
    site.kernel.acknowledge(site.kernel.claim_one())
    [holder] = horizons.holders(site.kernel.connection, CONSUMER, to=site.ids[2], since=site.clock.now)
    assert (holder.reason, holder.event_id) == ("delivered", site.ids[1])
    reports = site.maintain()
    assert (reports["database"].purged, reports["database"].forgotten, site.horizon()) == (3, 2, site.ids[0])
    assert (reports["consumer"].is_done, len(reports["consumer"].kept)) == (True, 1)
    site.wait(47)
    assert (site.maintain()["database"].forgotten, site.horizon()) == (1, site.ids[2])
    assert site.kernel.count("late_delivery") == 0


@pytest.mark.scenario
def test_the_outbox_knows_a_horizon_that_is_ahead_of_its_own(site):
    """A legal hold keeps the outbox's index. An append below the consumer's horizon is refused all the same."""
    site.deliver()
    site.kernel.run(HOLD)
    site.wait(100)
    reports = site.maintain()
    assert (reports["database"].forgotten, reports["database"].is_done, site.horizon()) == (0, True, site.ids[2])
    plan = site.run("retention", "plan", SEAPOST_CONSUMER_DSN=site.database.dsn).document
    assert [(one["consumer"], one["eventId"], one["exemption"]) for one in plan["horizons"]] == [
        (None, None, "legal_hold"),
        (CONSUMER, str(site.ids[2]), None),
    ]
    with refused("SP002", "horizon"):
        site.kernel.append(*old_events.envelopes(site.clock.advance(-101 * DAY), 1))


def test_an_upgraded_outbox_learns_the_horizon(site):
    """Receipts that expired without its knowledge are announced by the next pass, even if the policy has ended."""
    site.deliver()
    site.consumer.run("insert into seapost.inbox_horizon values (%s, %s)", CONSUMER, site.ids[1])
    maintain(settings=policy(site.database, site.root, site.remote, horizon_days=None))
    assert site.kernel.rows("table seapost.consumer_horizons") == [(CONSUMER, site.ids[1])]


def test_every_listed_producer_is_asked(site):
    """Maintenance of the consumer's database alone waits for the backlog of an outbox in `producer_dsns`."""
    receive(site.consumer, site.sent[1:], site.clock.now)
    site.wait(100)
    settings = policy(site.remote, site.root, producer_dsns=[site.database.dsn])
    [line] = maintain(settings=settings)["database"].left_out
    assert (f"{site.ids[0]}/billing, which is still queued" in line, site.horizon()) == (True, None)


@pytest.mark.scenario
async def test_a_replay_that_starts_during_a_pass_stops_the_horizon(site, monkeypatch):
    """The outbox checks again, under the lock of redelivery batches."""
    site.deliver()
    site.wait(46)
    jobs, expirable = await Jobs.open(site.database), horizons.expirable
    authorization = site.kernel.value("select seapost.redelivery_authorize_v1('ada', 'C', null, 60, 'ada')")
    start = (
        "select seapost.redelivery_start_v1('k', 'replay', '{\"destination\": \"billing\"}', %s, '{}', 'C', %s, 'ada')"
    )
    calls = []

    def interleaved(*arguments, **named):
        calls.append(named)
        if len(calls) == 2:  # the holders have been read
            site.kernel.run(start, site.clock.now, authorization)
        return expirable(*arguments, **named)

    monkeypatch.setattr(horizons, "expirable", interleaved)
    site.kernel.run(HOLD.replace("'aggregate', null, 'order', 'other'", "'everything', null, null, null"))
    [line] = site.maintain()["consumer"].left_out
    assert ("replay or reconcile of billing is unfinished" in line, site.horizon()) == (True, None)
    assert (await jobs.preview("replay", destination=BILLING)).total == 3
