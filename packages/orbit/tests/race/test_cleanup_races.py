"""Cleanup against claims, creation and late acknowledgements; closing against a waiting change."""

import copy
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from packages.orbit.tests.kit.retention import advance, purge, violations
from tests.kit.sessions import wait_until_blocked

pytestmark = pytest.mark.req("orbit:T-R20", "orbit:P6-04")


@pytest.fixture
def other(orbit_scene, orbit_database):
    """The scene, with three results, on a second connection."""
    orbit_scene.results(3)
    twin = copy.copy(orbit_scene)
    with psycopg.connect(orbit_database.dsn, autocommit=True) as twin.connection:
        yield twin


@pytest.fixture
def blocked(other, orbit_database):
    """Start a call that uses `other`, and return its future once it waits for a lock."""
    process_id = other.connection.info.backend_pid
    with ThreadPoolExecutor(1) as pool, psycopg.connect(orbit_database.dsn, autocommit=True) as observer:

        def start(call, *args, **options):
            future = pool.submit(call, *args, **options)
            wait_until_blocked(observer, process_id)
            return future

        yield start


def test_cleanup_waits_for_a_claim_that_scanned_before_the_watermark_moved(orbit_scene, other, blocked):
    """The claimed results survive, and the one that was cut off is reported instead of skipped."""
    subscription = orbit_scene.subscribe(max_pending=2)
    with orbit_scene.connection.transaction():
        leases = orbit_scene.lease(subscription).leases
        assert advance(other) == 1
        assert advance(other, expire=True) == 4
        purging = blocked(purge, other)
    assert purging.result() == [1, 2]
    assert [row[2] for row in orbit_scene.acknowledge(subscription, *leases)] == [None, None]
    with pytest.raises(psycopg.Error) as refused:
        orbit_scene.lease(subscription)
    assert refused.value.sqlstate == "OB022"
    orbit_scene.result()
    assert advance(other) == 5  # an expired subscription holds nothing back
    assert violations(orbit_scene) == []


def test_a_claim_behind_cleanup_reports_expired_history(orbit_scene, other, blocked):
    """The cursor does not jump over the deleted results."""
    subscription = orbit_scene.subscribe()
    advance(orbit_scene, 3, expire=True)
    with orbit_scene.connection.transaction():
        purge(orbit_scene)
        claiming = blocked(other.lease, subscription)
    assert claiming.exception().sqlstate == "OB022"
    assert orbit_scene.value("select cursor_sequence from orbit.event_subscriptions") == 0


def test_a_creation_in_flight_holds_the_watermark(orbit_scene, other, blocked):
    """Cleanup sees the new cursor once it has the stream lock."""
    with orbit_scene.connection.transaction():
        orbit_scene.subscribe(from_sequence=1)
        advancing = blocked(advance, other)
    assert advancing.result() == 2


def test_a_creation_behind_cleanup_is_refused(orbit_scene, other, blocked):
    """Its start position is gone by the time it has the stream lock."""
    with orbit_scene.connection.transaction():
        advance(orbit_scene)
        creating = blocked(other.subscribe, from_sequence=1)
    assert creating.exception().sqlstate == "OB022"


@pytest.mark.parametrize("ack_first", [True, False])
def test_a_late_acknowledgement_counts_during_cleanup(orbit_scene, other, ack_first):
    """The exhausted delivery keeps its result until the acknowledgement has committed."""
    subscription = orbit_scene.subscribe(from_sequence=2, max_attempts=1)
    (lease,) = orbit_scene.lease(subscription).leases
    orbit_scene.age_lease(lease.delivery_id)
    orbit_scene.lease(subscription)
    advance(other)
    with other.connection.transaction(), orbit_scene.connection.transaction():
        assert ack_first or purge(other) == [3]
        assert orbit_scene.acknowledge(subscription, lease)[0][2] is None
        assert purge(other) == [3]
    assert purge(other) == []
    assert orbit_scene.value("select pending_count from orbit.event_subscriptions") == 0


@pytest.mark.req("orbit:P6-07")
def test_a_waiting_change_of_the_old_owner_is_refused(orbit_scene, other, blocked):
    """Ownership is checked again under the lock, even if the revision matches."""
    subscription, successor = orbit_scene.subscribe(), orbit_scene.issue()
    with orbit_scene.connection.transaction():
        orbit_scene.run("select orbit.admin_rebind_subscription_v1(%s, %s, 'r')", subscription, successor.credential_id)
        query = "select orbit.subscription_pause_v1(%s, %s, 2, null, 'k', repeat('0', 64))"
        pausing = blocked(other.run, query, other.owner.sha256, subscription)
    assert pausing.exception().sqlstate == "OB016"
