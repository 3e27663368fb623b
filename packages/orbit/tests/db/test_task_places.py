"""Where a task that returns to its queue waits."""

import pytest

from packages.orbit.tests.kit.platform import Platform, assert_tasks_whole, found
from tests.kit.database import TestDatabase


@pytest.mark.req("orbit:TSK-21")
@pytest.mark.parametrize(
    ("ends", "kept"),
    [
        (("lost", "lost"), [True, False]),
        (("failed", "failed", "lost"), [False, False, True]),
        (("stopped", "stopped", "stopped", "lost"), [True, True, False, True]),
    ],
)
def test_an_interrupted_task_keeps_its_place(orbit_database: TestDatabase, ends, kept) -> None:
    """It does after its first lost lease, and after a stop in its first two attempts."""
    connection = orbit_database.connect(autocommit=True)
    platform = Platform(connection, found(connection))
    platform.submitted(policy="safe", max_attempts=8)
    places: list[bool] = []
    for end in ends:
        (held,) = platform.claim()
        place = platform.value("select available_at from orbit.tasks")
        if end == "lost":
            platform.lose(held)
            platform.recover(held)
        else:
            error = "WorkerStopped" if end == "stopped" else "KeyError"
            platform.confirm(held, "failed", effect="unknown", result=f'{{"error": "{error}"}}')
        assert platform.rows("select state, result_json from orbit.tasks") == [("queued", None)]
        places.append(platform.value("select available_at from orbit.tasks") == place)
        platform.make_ready()
    assert places == kept
    assert_tasks_whole(connection)
