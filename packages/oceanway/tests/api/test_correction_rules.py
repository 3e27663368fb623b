"""A correction is read by the rules of its run's price book version."""

import pytest


@pytest.mark.req("REF-64")
@pytest.mark.parametrize(("rules", "searches"), [(1, {}), (2, {"web_search_requests": 5})])
def test_a_correction_is_read_as_its_first_report_was(client, rules, searches):
    """Rules 1 leave nested counts to the seller."""
    client.publish_prices("web", {"input_tokens": "0.001", "web_search_requests": "0.01"}, rules=rules)
    run = client.close_run(client.admit("acme", "web", reserve="0.1").id, {"input_tokens": 1}).id
    usage = {"input_tokens": 10, "server_tool_use": {"web_search_requests": 5}}
    assert client.correct(run, usage).usage == {"input_tokens": 10} | searches
