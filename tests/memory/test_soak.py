"""The soak test at a size that shows that it works, and its verdict on made-up samples."""

import sys

import pytest

from tests.kit.seeds import new_seed
from tests.memory import soak
from tests.memory.soak import Soak, Usage, growing


@pytest.mark.scenario
@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_every_event_arrives_and_the_worker_is_sampled(empty_database, tmp_path, monkeypatch):
    """So short a run is still warming up, so its growth is not judged."""
    monkeypatch.setattr(soak, "FAILING", 0.2)
    run = Soak(empty_database.dsn, 120, new_seed())
    with (tmp_path / "log").open("w") as log:
        run.run(log)
    assert all(min(one) > 1 for one in soak.sixths(run.samples))


@pytest.mark.parametrize("name", Usage._fields)
def test_a_leak_fails_but_warming_up_and_a_burst_do_not(name):
    """The leak is one megabyte, thread or descriptor in every tenth of the run."""

    def verdict(curve):
        return growing([Usage(50, 50, 50)._replace(**{name: 50 + curve(at)}) for at in range(600)])

    assert verdict(lambda at: at // 60) == [name]
    assert verdict(lambda at: min(at, 200)) == verdict(lambda at: 30 * (560 < at < 590)) == []
