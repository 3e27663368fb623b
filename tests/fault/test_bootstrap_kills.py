"""A take-over that is killed at random moments, while the old code writes and new events are appended."""

from pathlib import Path

import pytest

from tests.bootstrap.trial import trial
from tests.kit.database import TestDatabase
from tests.kit.seeds import new_seed


@pytest.mark.scenario
@pytest.mark.req("F66", "BOOT-02", "BOOT-06", "BOOT-08", "TST-36")
def test_nothing_is_lost_or_doubled_by_a_kill(database: TestDatabase, tmp_path: Path) -> None:
    """After three times SIGKILL every row is where it belongs, once, and a further run changes nothing."""
    verdict = trial(database, tmp_path, rows=1_200, seed=new_seed(), kills=3)
    assert verdict.problems == []
