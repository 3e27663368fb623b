"""A repeated append with the same event id and arguments succeeds; other arguments conflict."""

from datetime import UTC, datetime

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import seapost
from seapost.contracts.envelope_reader import read_envelope
from seapost.model.errors import EventConflict
from seapost.telemetry.tracing import handling
from tests.kit.builders import BILLING, PLACED
from tests.kit.event_models import models
from tests.kit.kernel import refused
from tests.kit.properties import examples

pytestmark = pytest.mark.req("F03")

TRACES = [f"00-{digit * 32}-{digit * 16}-01" for digit in "12"]


class Placed(seapost.Event, type=PLACED):
    """An event of the default delivery set."""

    n: int


def test_generated_events_are_stored_once_and_read_back_equal(kernel):
    """The stored bytes are those of the first call, whatever the time and the trace context of the second."""
    kernel.route("2", {"test.generated@1": [BILLING]})

    @settings(max_examples=examples(30), deadline=None, print_blob=True, suppress_health_check=list(HealthCheck))
    @given(st.data(), st.permutations([*TRACES, None]))
    def check(data, traces):
        event, identity, calls = data.draw(data.draw(models(doubtful=False))[1]), seapost.new_event_id(), []
        for trace in traces:
            with handling("test", trace, {}):
                calls.append(seapost.prepare(event, key="k", revision=1, event_id=identity))
        assert len({call.envelope for call in calls}) == 3
        with kernel.connection.transaction(force_rollback=True):
            assert [seapost.append_many(kernel.connection, [call]) for call in calls] == [1, 0, 0]
            stored = bytes(kernel.value("select event_envelope from seapost.outbox_events"))
        assert stored == calls[0].envelope
        assert type(event).decode(read_envelope(stored).payload) == event
        with kernel.connection.transaction(force_rollback=True):
            assert kernel.append(stored) == 1  # the database's own validation agrees

    check()


@pytest.mark.parametrize(
    "change",
    [
        {"event": Placed(n=2)},
        {"key": "other"},
        {"revision": 2},
        {"producer": "other"},
        {"tenant": seapost.Tenant("user", "ann", "main")},
        {"occurred_at": datetime(2026, 1, 1, tzinfo=UTC)},
        {"correlation": None},
        {"correlation": seapost.Correlation("request", traceparent=TRACES[0])},
    ],
    ids=lambda change: next(iter(change)),
)
def test_other_arguments_conflict(shared_kernel, change):
    """Only a generated value may differ, and each event of a call is compared by its own arguments."""
    connection = shared_kernel.connection
    first = {"event": Placed(n=1), "key": "k", "revision": 1, "event_id": seapost.new_event_id()}
    first["correlation"] = seapost.Correlation("request")
    neighbour = seapost.prepare(Placed(n=3), key="n", revision=1, event_id=seapost.new_event_id())
    with connection.transaction(force_rollback=True):
        assert seapost.append_many(connection, [seapost.prepare(**first), neighbour, seapost.prepare(**first)]) == 2
        with pytest.raises(EventConflict):
            seapost.append_many(connection, [neighbour, seapost.prepare(**first | change)])


def test_an_explicit_time_is_compared_when_the_trace_context_is_not(shared_kernel):
    """Each generated field is ignored by itself."""
    connection, options = shared_kernel.connection, {"key": "k", "revision": 1, "event_id": seapost.new_event_id()}
    with connection.transaction(force_rollback=True):
        seapost.append(connection, Placed(n=1), **options)
        with pytest.raises(EventConflict):
            seapost.append(connection, Placed(n=1), occurred_at=datetime(2026, 1, 1, tzinfo=UTC), **options)


def test_a_repeat_commits_as_a_writing_transaction(kernel):
    """Only such a commit waits for synchronous standbys."""
    event = seapost.prepare(Placed(n=1), key="k", revision=1)
    kernel.append(event.envelope)
    with kernel.connection.transaction():
        assert seapost.append_many(kernel.connection, [event]) == 0
        assert kernel.value("select pg_current_xact_id_if_assigned() is not null")


def test_each_envelope_needs_its_mask(shared_kernel):
    """Arrays of different lengths are refused."""
    with refused("SP013", "p_generated"):
        shared_kernel.run("select seapost.outbox_append_prepared_v1('{}', '{1}')")
