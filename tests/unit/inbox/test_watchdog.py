"""When a running transaction is rolled back, at a given time."""

from types import SimpleNamespace

import pytest

from seapost.inbox.scheduling.backlog import OpenRequest
from seapost.inbox.scheduling.running import RunningTransaction

pytestmark = pytest.mark.req("DLV-23")


@pytest.mark.parametrize(
    ("events", "state", "longest"),
    [
        (1, {}, 600),
        (1, {"is_batch": True}, 600),
        (3, {"position": 2}, 2),
        (3, {"position": 0}, 2),
        (3, {"position": 0, "is_round": True}, 2),
        (3, {"is_batch": True}, 9),
        (1, {"position": None}, 20),
        (3, {"position": None, "is_round": True}, 20),
        (3, {"position": None, "is_round": True, "committed_at": object()}, 600),
        (3, {"position": None, "is_committing": True}, 600),
        (3, {"position": None, "is_round": True, "link": None}, 27),
    ],
)
def test_only_a_timeout_or_waiting_neighbours_end_a_transaction(events, state, longest):
    """The call's deadline of 27 s does not. Waiting for a connection is not counted."""
    usual = {"since": 100.0, "position": 0, "link": object(), "is_waiting": False, "is_batch": False, "is_round": False}
    usual |= {"is_committing": False, "committed_at": None}
    call, transaction = OpenRequest(27.0), SimpleNamespace(**usual | state)
    running = RunningTransaction(
        [SimpleNamespace(request=call, number=n) for n in range(events)], transaction, None, None, was_serial=False
    )

    def must_roll_back(seconds):
        return running.must_roll_back(100.0 + seconds, timeout_seconds=600)

    assert (must_roll_back(longest - 0.01), must_roll_back(longest + 0.01)) == (False, True)
    transaction.is_waiting = True
    assert not must_roll_back(10_000)
