"""A pytest plugin that shortens the run without changing what is tested."""

import gc

import pytest

from tests.kit.certificates import skip_public_roots

MOSTLY_WAITING = (
    "test_lease_runs_out.py",
    "test_outage_histories.py",
    "test_receiver_kills.py",
    "test_demo_flights.py",
    "test_random_faults.py",
    "packages/oceanway/tests/e2e/test_idle.py",
    "tests/fault/",
    "tests/nats/",
    "tests/brokers/",
)

# Modules and collected tests live until the end, so scanning them for garbage is wasted time.
gc.disable()
skip_public_roots()


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Start the tests that wait for leases first, so that they overlap with the others instead of ending the run."""
    if hasattr(config, "workerinput"):
        items.sort(key=lambda item: not any(part in item.path.as_posix() for part in MOSTLY_WAITING))


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop():
    """Resume garbage collection, for the objects that the tests create."""
    gc.freeze()
    gc.set_threshold(10_000)
    gc.enable()
