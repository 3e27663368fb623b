"""Limits, restart delays and health checks of `dispatch --processes`."""

import math
import socket

import pytest
from prometheus_client.parser import text_string_to_metric_families

from seapost.dispatcher.liveness import LoopStatus
from seapost.model.errors import InvalidSetting
from seapost.runtime.processes import health
from seapost.runtime.processes.job import share
from seapost.runtime.processes.supervisor import restart_delay
from seapost.runtime.serving.monitor import monitoring
from seapost.runtime.settings import load_settings
from seapost.telemetry.metrics import Metrics

pytestmark = pytest.mark.req("REF-13")


def destinations(**entries):
    """Destinations as the settings give them."""
    return load_settings({"destinations": entries}, environment={}).destinations


@pytest.mark.parametrize(("rate", "concurrency"), [(0.01, 16), (2.5, 16), (100, 1), (100, 7)])
def test_limits_hold_for_all_processes_together(rate, concurrency):
    """Rates, bursts and webhook requests add up to those of a single process."""
    entries = destinations(hook={"rate_per_second": rate, "webhook_concurrency": concurrency}, free={"lanes": 2})
    shares = [share(entries, index, 4) for index in range(4)]
    hooks = [one["hook"] for one in shares if "hook" in one]
    assert sum(one.worker.rate_per_second for one in hooks) == pytest.approx(rate)
    assert sum(max(1, one.worker.rate_per_second) for one in hooks) == pytest.approx(max(1, rate))
    assert sum(one.address.webhook_concurrency for one in hooks) == concurrency
    assert all(one["free"] == entries["free"] and not one["free"].address.is_webhook for one in shares)


def test_a_process_without_work_is_refused():
    """The error names the largest number that works."""
    with pytest.raises(InvalidSetting, match="--processes: must be at most 2"):
        share(destinations(billing={"rate_per_second": 2}), 0, 3)


def test_restarts_back_off():
    """The delay doubles up to 30 s, and starts over after a minute without a crash."""
    assert [restart_delay(previous, 1) for previous in (0, 0.5, 1, 16, 30)] == [0.5, 1, 2, 30, 30]
    assert restart_delay(30, 60) == 0.5


@pytest.mark.req("MET-05")
def test_health_covers_running_and_missing_children(monkeypatch):
    """Problems name their process, and a missing child is reported as unhealthy."""
    monkeypatch.setattr(health, "ANSWER_SECONDS_MAX", 60)
    metrics = Metrics()
    metrics.healthy("dispatcher", progressing=True)
    turns = [LoopStatus("claim", 99, 15), LoopStatus("renew", 99, math.inf)]
    with monitoring("127.0.0.1", 0, lambda: turns, lambda: ["database"], metrics.exposition) as port:
        children = health.Health(lambda: [None, port])
        assert [turn.name for turn in children.progress() if turn.overdue] == ["process 1: claim"]
        assert children.obstacles() == ["process 0: no answer", "process 1: database"]
        families = list(text_string_to_metric_families(children.exposition().decode()))
    values = {family.name: {one.labels["process"]: one.value for one in family.samples} for family in families}
    assert len(values) == len(families)
    assert values["seapost_worker_healthy"] == {"0": 0, "1": 1}


def test_a_frozen_child_fails_liveness(monkeypatch):
    """Its port still accepts connections but never answers."""
    monkeypatch.setattr(health, "ANSWER_SECONDS_MAX", 0.01)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        assert [turn.overdue for turn in health.Health(lambda: [silent.getsockname()[1]]).progress()] == [True]
