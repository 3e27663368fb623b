"""What the LiteLLM plug-in reads from a request and from a provider's answer."""

from base64 import b64encode
from datetime import UTC, datetime

import pytest

from oceanway.litellm import requests
from oceanway.litellm.attempts import Attempt
from oceanway.litellm.deployments import Deployment
from oceanway.litellm.requests import Refusal
from oceanway.litellm.spool import ProviderCall

CATALOG = {
    name: {"input_cost_per_token": price, "output_cost_per_token": price}
    for name, price in {"mini": 1, "mini-2024-05-13": 2, "twin": 1, "pro": 9, "flash-latest": 3, "auto": 0}.items()
}
USAGE = {"prompt_tokens": 10, "completion_tokens": 5}


def _read(response, *answers, model="openai/mini"):
    call = ProviderCall(id="a", account="shop", price_books=["mini"], tags={}, occurred_at=datetime.now(UTC))
    attempt = Attempt(call, Deployment(model, "retail", None, CATALOG), print, {"acompletion"})
    for headers, body in answers:
        attempt.see_answer(headers, body)
    attempt.read(response)
    return call


@pytest.mark.parametrize(
    ("request_", "units"),
    [
        ({"tools": [{"type": "web_search_20250305", "max_uses": 5}]}, {"web_search_requests": 5}),
        ({"tools": [{"googleSearch": {}}, {"googleMaps": {}}]}, {"web_search_requests": 1, "google_maps_requests": 1}),
        ({"web_search_options": {}}, {"web_search_requests": 1}),
        ({"tools": [{"type": "file_search"}]}, {"file_search_requests": 1}),
        ({"tools": [{"type": "function", "name": "web_search"}, {"name": "web_search", "input_schema": {}}]}, {}),
    ],
)
def test_the_estimate_names_the_paid_tools(request_, units):
    """OceanWay refuses a unit without a price. The caller's own functions cost only tokens."""
    found = requests.limits(request_, "acompletion", 9000)
    assert {unit: count for unit, count in found.items() if not unit.endswith("put_tokens")} == units


@pytest.mark.parametrize(
    "request_",
    [
        {"previous_response_id": "resp_1"},
        {"extra_body": {"conversation": "conv_1"}},
        {"input": [{"content": [{"type": "input_file", "file_id": "file_1"}]}]},
        {"messages": [{"content": [{"type": "file", "file": {"file_id": "file_1"}}]}]},
        {"messages": [{"content": [{"type": "document", "source": {"type": "url", "url": "a.pdf"}}]}]},
    ],
)
def test_a_prompt_by_reference_holds_the_whole_context(request_):
    """Its size is unknown."""
    assert requests.limits(request_, "aresponses", 9000, None, 400_000)["input_tokens"] == 400_000
    assert requests.limits(request_, "aresponses", 9000)["input_tokens"] == 200_000


def test_an_image_and_a_tool_argument_are_no_references():
    """An image by its address counts like an inline one."""
    parts = [{"type": "image_url", "image_url": {"url": "a.png"}}, {"type": "tool_use", "input": {"file_id": "1"}}]
    assert 2_000 < requests.limits({"messages": parts}, "acompletion", 9000)["input_tokens"] < 2_100


def test_the_hold_is_for_the_tier_that_reaches_the_provider():
    """Without one it is the standard tier."""
    for named in (None, "auto", "default", "standard_only"):
        assert requests.tier({"service_tier": named}) == "standard"
    assert requests.tier({"service_tier": "flex", "extra_body": {"service_tier": "priority"}}) == "priority"
    assert requests.tier({"speed": "fast", "inference_geo": "us"}) == "fast_us"
    assert requests.tier({"service_tier": "flex"}, kept=["max_tokens"]) == "standard"
    with pytest.raises(Refusal, match="service_tier"):
        requests.tier({"service_tier": 7})


@pytest.mark.parametrize("mark", ["is_silent_experiment", "internal_call_origin"])
def test_a_caller_cannot_mark_a_call_as_the_proxys(mark):
    """Not in a fallback's parameters either. A prompt can mention the mark."""
    marked = {"metadata": {mark: True}}
    assert requests.flags(marked) == {mark}
    for request in (marked, {"litellm_metadata": {mark: True}}, {"fallbacks": [{"model": "a"} | marked]}):
        with pytest.raises(Refusal, match=mark):
            requests.refuse_overrides(request)
    requests.refuse_overrides({"messages": [marked]})


def test_a_caller_cannot_let_the_provider_choose_the_model():
    """The hold would be that of the cheap one."""
    with pytest.raises(Refusal, match="models"):
        requests.refuse_overrides({"models": ["pro"]})


@pytest.mark.parametrize(
    ("model", "answered", "is_other", "is_other_with_substitutes"),
    [
        ("openai/mini", "openai/pro", True, True),
        ("openai/mini", "mini-2024-05-13", False, False),
        ("bedrock/us.vendor.pro-20250929-v1:0", "pro-20250929", False, False),
        ("openai/mini", "twin", False, True),
        ("azure/production", "pro", False, True),
        ("gemini/flash-latest", "pro", False, True),
        ("openrouter/auto", "pro", False, True),
    ],
)
def test_an_alias_or_a_dated_version_is_no_other_model(model, answered, is_other, is_other_with_substitutes):
    """Only a deployment that lists substitutes must answer under its own name."""
    found = [Deployment(model, "retail", None, CATALOG, has).is_other(answered) for has in (False, True)]
    assert found == [is_other, is_other_with_substitutes]


def test_the_answer_of_another_model_is_reviewed_with_its_count():
    """An operator can then bill it by the other book."""
    call = _read({"model": "pro", "usage": USAGE})
    assert (call.cause, call.review, call.usage) == ("other_model", "pro answered in place of openai/mini", USAGE)


@pytest.mark.parametrize(
    ("headers", "body", "is_counted"),
    [
        ({}, b'{"embeddings": [{"values": [0.5]}]}', False),
        ({}, rb'{"text": "{\"prompt_tokens\": 3}", "generated_tokens": 5}', False),
        ({}, b'{"usageMetadata": {"promptTokenCount": 10}}', True),
        ({}, b'{"prompt_eval_count":10}', True),
        ({}, b'{"inputTextTokenCount": 10}', True),
        ({}, b'{"statistics": {"token_count": 10}}', True),
        ({}, b'{"usage": {"total_tokens": 10}}', True),
        ({"x-amzn-bedrock-input-token-count": "10"}, b"{}", True),
    ],
)
def test_a_count_that_the_provider_did_not_send_is_not_billed(headers, body, is_counted):
    """LiteLLM's response has a count either way."""
    call = _read({"usage": USAGE}, (headers, body))
    assert (call.usage, call.review is None) == (USAGE if is_counted else None, is_counted)


def test_guessed_reasoning_tokens_stay_output_tokens():
    """LiteLLM counts Claude's thinking itself."""
    response = {"usage": USAGE | {"completion_tokens_details": {"reasoning_tokens": 3}}}
    for body, reasoning in [(b'{"input_tokens": 10}', 0), (b'{"input_tokens": 10, "thoughtsTokenCount": 3}', 3)]:
        assert _read(response, ({}, body)).usage["completion_tokens_details"]["reasoning_tokens"] == reasoning


def test_a_search_model_is_billed_one_search_unless_it_counts_them():
    """Other models search only if they say so."""
    for model in ("openai/gpt-4o-mini-search-preview-2025-03-11", "gpt-5-search-api"):
        assert _read({"usage": USAGE}, model=model).usage == USAGE | {"web_search_requests": 1}
    counted = USAGE | {"server_tool_use": {"web_search_requests": 3}}
    assert _read({"usage": counted}, model="gpt-5-search-api").usage == counted
    assert _read({"usage": USAGE}, model="openai/o3-deep-research").usage == USAGE


def test_a_review_names_the_providers_own_response():
    """An operator looks for it in the provider's log."""
    wrapped = b64encode(b"litellm:custom_llm_provider:openai;model_id:7;response_id:resp_1").decode()
    for sent, named in [(f"resp_{wrapped}", "resp_1"), ("resp_68af", "resp_68af"), ("chatcmpl-1", "chatcmpl-1")]:
        assert _read({"id": sent, "output": []}).response_id == named
