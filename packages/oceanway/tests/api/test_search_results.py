"""What Google's search retrieves is free, and the upgrade notes refund the calls that paid for it."""

import json
from decimal import Decimal
from pathlib import Path

import pytest

from oceanway.client import InvalidRequest, UsageRecord
from oceanway.usage.providers import gemini

pytestmark = pytest.mark.req("REF-64")

PRICES = {"input_tokens": 2, "output_tokens": 12, "input_tokens__above_200k": 4, "output_tokens__above_200k": 18}
PRICES |= {"input_image_tokens": 3, "web_search_requests": 14_000, "google_maps_prompts": 14_000}
SEARCHED, FETCHED, BOTH = Decimal("0.04081"), Decimal("0.063468"), Decimal("0.077468")
COUNTS = {"promptTokenCount": 151, "candidatesTokenCount": 1089, "thoughtsTokenCount": 1120}
SEARCH = {"webSearchQueries": ["tides"]}


def answer(grounding, tools=18_329, **more):
    """Gemini's own response."""
    usage = COUNTS | {"toolUsePromptTokenCount": tools, "totalTokenCount": 2360 + tools} | more
    return {"candidates": [{"finishReason": "STOP", "groundingMetadata": grounding}], "usageMetadata": usage}


def translated(prompt, **details):
    """LiteLLM's usage, whose prompt can include the tools' tokens."""
    usage = {"prompt_tokens": prompt, "completion_tokens": 2209, "total_tokens": 20_689}
    return usage | {"prompt_tokens_details": {"text_tokens": prompt, "tool_use_tokens": 18_329} | details}


def billed(client, reported):
    """The run of one call."""
    return client.close_run(client.admit("acme", "gemini", reserve=2).id, reported)


@pytest.fixture(autouse=True)
def _prices(client):
    client.publish_prices("gemini", PRICES, per=10**6, rules=3)
    client.top_up("acme", 9, reference="more")


@pytest.mark.slow
def test_search_results_are_free_and_other_tools_are_input(client):
    """In every format that shows the search. The results neither lengthen the prompt nor count as its images."""
    images, bare = [{"modality": "IMAGE", "tokenCount": 500}], answer(SEARCH)["usageMetadata"]
    interaction = {"total_input_tokens": 151, "total_output_tokens": 2209, "total_tool_use_tokens": 18_329}
    cases = [
        (answer(SEARCH), SEARCHED),
        ([{"candidates": [{"groundingMetadata": SEARCH}]}, answer(None)], SEARCHED),
        (answer(SEARCH, tools=250_000), SEARCHED),
        (answer(SEARCH, toolUsePromptTokensDetails=images), SEARCHED),
        (answer(SEARCH, promptTokensDetails=[{"modality": "IMAGE", "tokenCount": 100}]), Decimal("0.04091")),
        (answer({"groundingChunks": [{"maps": {"title": "Pier"}}]}), SEARCHED),
        (answer({"groundingChunks": [{"web": {"title": "A fetched page"}}]}), FETCHED),
        (answer(None), FETCHED),
        (bare | {"web_search_requests": 0}, FETCHED),
        (bare | {"web_search_requests": 1}, SEARCHED),
        (interaction | {"grounding_tool_count": [{"type": "google_search", "count": 1}]}, SEARCHED),
        (interaction, FETCHED),
        (translated(151, web_search_requests=1), SEARCHED),
        (translated(151, google_maps_grounding_requests=1), SEARCHED),
        (translated(151, web_search_requests=1, text_tokens=18_480), SEARCHED),
        (translated(151, web_search_requests=1) | {"total_tokens": 2360}, SEARCHED),  # the total of a merged stream
        (translated(151, web_search_requests=1, tool_use_tokens=100) | {"total_tokens": 2360}, SEARCHED),
        (translated(18_480), FETCHED),
    ]
    assert [billed(client, reported).total for reported, _ in cases] == [total for _, total in cases]
    with pytest.raises(InvalidRequest, match="tool_use_tokens: must not exceed the input tokens"):
        billed(client, translated(151) | {"total_tokens": 2360, "web_search_requests": 1})


@pytest.mark.slow
def test_a_price_for_the_tokens_of_tools_also_applies_to_search_results(client):
    """The seller has chosen to charge for them."""
    client.publish_prices("gemini", PRICES | {"tool_use_tokens": 2}, per=10**6, version="2")
    assert billed(client, answer(SEARCH)).total == BOTH


@pytest.mark.parametrize(
    ("prices", "rules"),
    [(PRICES | {"tool_use_tokens": 2}, 3), ({"input_tokens": 2, "output_tokens": 12}, 3), (PRICES, 2)],
)
def test_tool_tokens_without_the_response_go_to_review_if_a_search_would_change_the_bill(client, prices, rules):
    """Not if they have their own price, searches have none, or the rules leave searches to the seller."""
    bare = answer(SEARCH)["usageMetadata"]
    with (
        pytest.raises(InvalidRequest, match="add web_search_requests"),
        client.meter("acme", "gemini", reserve=1) as call,
    ):
        call.report(bare)
    assert "whether the model searched" in client.run(call.id).error
    client.publish_prices("gemini", prices, per=10**6, version="2", rules=rules)
    assert billed(client, bare).total == FETCHED


@pytest.mark.scenario
def test_the_upgrade_notes_refund_search_results(api, client, monkeypatch, tmp_path):
    """Also a long-context price. A right bill stays, and repeating the refund or an old record changes nothing."""
    logged = [translated(151, web_search_requests=1), answer(SEARCH, tools=250_000), translated(18_480)]
    record = UsageRecord(id="old", account="acme", price_book="gemini", usage=answer(SEARCH))
    with monkeypatch.context() as earlier:  # as release 0.8.0 read them
        earlier.setattr(gemini, "drop_search_results", lambda *_: None)
        runs = [billed(client, one) for one in logged]
        client.record([record])
    api.settle()
    assert [client.run(one.id).total for one in runs] == [BOTH, Decimal("1.054366"), FETCHED]
    again = client.record([record, UsageRecord(id=runs[0].id, account="acme", price_book="gemini", usage=logged[0])])
    assert (again[0].status, again[0].amount, again[1].metered) == ("duplicate", BOTH, "differs")

    lines = [json.dumps({"id": run.id, "usage": one}) for run, one in zip(runs, logged, strict=True)]
    (tmp_path / "searches.jsonl").write_text("\n".join(lines))
    notes = (Path(__file__).parents[4] / "docs/operations/upgrading.md").read_text()
    program = notes.split("### Refund Gemini's search results")[1].split("```python\n")[1].split("```")[0]
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("oceanway.client.Client", lambda: client)
    for _ in range(2):
        exec(program, {})  # noqa: S102 - the manual's own code
        api.settle()
        assert [client.bill(one.id).total for one in runs] == [SEARCHED, SEARCHED, FETCHED]
        account = client.account("acme")
        assert account.balance == account.refundable == 10 - 2 * SEARCHED - FETCHED - BOTH
    assert api.prove().wrong_accounts == 0
