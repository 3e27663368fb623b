"""Usage that release 0.2.0 billed by its top-level counts can be sent again, and the client reads streams."""

from decimal import Decimal

import pytest

from oceanway.client import Conflict, InvalidRequest, UsageRecord

TOP_LEVEL = {"input_tokens": 1000, "output_tokens": 100, "service_tier": "standard"}
"""Stored exactly as release 0.2.0 stored each of `NESTED`."""
NESTED = [
    TOP_LEVEL | {"iterations": [TOP_LEVEL | {"type": "compaction"}, TOP_LEVEL | {"type": "message"}]},
    TOP_LEVEL | {"server_tool_use": {"web_search_requests": 5}},
]
COST = Decimal("0.00021")


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("usage", NESTED)
def test_a_repeated_report_keeps_its_bill(api, client, usage):
    """Other top-level counts are still a conflict."""
    run = client.admit("acme", "mini", reserve="0.1", own_run=True).id
    client.close_run(run, TOP_LEVEL)
    client.report(run, usage)
    client.close_run(run, usage)
    with pytest.raises(Conflict):
        client.report(run, usage | {"output_tokens": 99})
    api.settle()
    assert client.bill(run, wait_seconds=0).total == COST


def test_a_first_report_is_never_read_by_its_top_level(client):
    """Neither is a second report of a call in a window."""
    run = client.admit("acme", "mini", reserve="0.1", own_run=True).id
    with pytest.raises(InvalidRequest, match="web_search_requests"):
        client.report(run, NESTED[1])
    assert client.report(run, NESTED[0]).usage == client.report(run, NESTED[0]).usage
    assert client.run(run).usage == {"input_tokens": 2000, "output_tokens": 200}
    call = client.admit("acme", "mini", reserve="0.1").id
    client.report(call, TOP_LEVEL)
    with pytest.raises(Conflict):
        client.report(call, NESTED[0])


@pytest.mark.parametrize(("usage", "status"), [(NESTED[0], "accepted"), (NESTED[1], "rejected")])
def test_a_repeated_record_is_a_duplicate(client, usage, status):
    """Under a new ID, the same usage is billed in full or rejected."""

    def record(name, usage):
        return client.record([UsageRecord(id=name, account="acme", price_book="mini", usage=usage)])[0]

    record("old", TOP_LEVEL)
    again = record("old", usage)
    assert (again.status, again.amount) == ("duplicate", COST)
    assert record("new", usage).status == status


def test_the_client_reads_a_stream(client):
    """An incomplete stream is refused before anything is sent."""
    events = [
        {"type": "message_start", "message": {"usage": TOP_LEVEL | {"output_tokens": 1}}},
        {"type": "message_delta", "usage": {"output_tokens": 100}},
    ]
    with client.meter("acme", "mini", reserve="0.1") as call:
        with pytest.raises(InvalidRequest, match="message_delta"):
            call.report(events[:1])
        assert call.report(events).total == COST
