"""Today's worker runs the tasks that a release's `Queue` has stored."""

import pytest

from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.eventually import eventually


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.12.0"))
def test_stored_tasks_keep_their_arguments_and_priorities(release):
    """The schedule ticks, a deferred task waits, and an atomic task's failure is rolled back."""
    with restored("queue", release) as site:
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("seapost migrate --post --app jobs:queue")
        with site.start("dispatch --app jobs:queue"):
            finished = {"acknowledged": 7, "quarantined": 1, "pending": 1}
            eventually(lambda: site.deliveries("postgres") == finished, what="the tasks", deadline_seconds=60)

        assert site.rows("postgres", "select text from bookings") == [("atomic",)]
        notes = [text for (text,) in site.rows("postgres", "select text from notes order by id")]
        notes.remove("tick")
        bill = "{'total': Decimal('1.50')} 2025-01-02T00:00:00+00:00 {'z': 1.0, 'a': [9223372036854775808, 'Zoë']}"
        assert notes == ["priority 100", bill, "priority 0", "priority -1", "priority -100"]


@pytest.mark.slow
@pytest.mark.parametrize("release", since("0.13.0"))
def test_stored_calls_keep_their_values_keys_attempts_hooks_and_request_ids(release):
    """The call that has used one of its two attempts gets one more, and `status` counts the stored cut-offs."""
    with restored("options", release) as site:
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("seapost migrate --post --app jobs:queue")
        ended = {"kept": ["succeeded", True], "refused": ["failed", "no card"]}
        assert site.run("python read.py").document == ended | {
            "waiting": ["waiting", None],
            "retrying": ["waiting", "KeyError"],
            "cut-off": ["waiting", None],
            "keys": ["waiting", "retrying"],
        }
        with site.start("dispatch --app jobs:queue"):
            finished = {"acknowledged": 4, "quarantined": 2, "leased": 1}
            eventually(lambda: site.deliveries("postgres") == finished, what="all but the long job")
            cut_off = "select event_id::text, times from seapost.destination_cut_off_v1('queue-jobs')"
            eventually(lambda: site.rows("postgres", cut_off) == [(site.client["cut-off"], 5)], what="five cut-offs")
            (site.folder / "hang").unlink()
            eventually(
                lambda: site.deliveries("postgres") == {"acknowledged": 5, "quarantined": 2}, what="the long job"
            )

        found = site.run("python read.py").document
        assert found.pop("cut-off")[0] == "succeeded"
        assert found == ended | {"waiting": ["succeeded", True], "retrying": ["failed", "KeyError"]}
        assert site.rows("postgres", "select text, request, count(*) from notes group by 1, 2 order by 1") == [
            ("charge 1", "request-refused", 1),
            ("charge 2", "request-retrying", 2),
            ("long", "request-cut-off", 6),
            ("sorry 1: no card", "request-refused", 1),
            ("sorry 2: KeyError", "request-retrying", 1),
        ]
