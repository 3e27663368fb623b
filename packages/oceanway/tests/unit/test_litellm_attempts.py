"""What the plug-in makes of a broken stream, and of the version of LiteLLM."""

import json
from datetime import UTC, datetime

import pytest

from oceanway.litellm import versions
from oceanway.litellm.attempts import Attempt, was_not_served
from oceanway.litellm.deployments import Deployment
from oceanway.litellm.spool import ProviderCall
from tests.kit.tree import project_table

START = {"type": "message_start", "message": {"id": "msg_1", "usage": {"input_tokens": 90, "output_tokens": 1}}}
TEXT = {"type": "content_block_delta", "delta": {"type": "text_delta", "text": "a"}}
WORD, STOP = {"content": {"parts": [{"text": "a"}]}}, {"finishReason": "STOP"}
PROMPT, BLOCKED = {"usageMetadata": {"promptTokenCount": 9}}, {"promptFeedback": {"blockReason": "OTHER"}}
COUNT = {"usageMetadata": {"promptTokenCount": 9, "candidatesTokenCount": 2}}


@pytest.fixture
def attempt():
    """An attempt that has seen nothing."""
    call = ProviderCall(id="a", account="acme", price_books=["m"], tags={}, occurred_at=datetime.now(UTC))
    return Attempt(call, Deployment("m", "m", None, {}), lambda _: None, set())


@pytest.mark.req("REF-59")
@pytest.mark.parametrize("is_bytes", [False, True])
@pytest.mark.parametrize(
    ("event", "is_output"),
    [
        (START, False),
        (TEXT, True),
        ({"type": "error", "error": {"type": "overloaded_error"}}, False),
        ({"type": "response.created"}, False),
        ({"type": "response.output_text.delta", "delta": ""}, False),
        ({"type": "response.output_text.delta", "delta": "a"}, True),
        ({"type": "response.image_generation_call.partial_image"}, True),
        ({"choices": [{"delta": {"role": "assistant", "content": ""}}]}, False),
        ({"choices": [{"delta": {"tool_calls": [{"index": 0}]}}]}, True),
    ],
)
def test_only_output_that_reaches_the_caller_is_an_answer(attempt, event, is_output, is_bytes):
    """A line can end in a later chunk."""
    line = f"event: a\ndata: {json.dumps(event)}\n\n".encode()
    for chunk in (line[:20], line[20:]) if is_bytes else (event,):
        attempt.see(chunk, is_relayed=True)
    attempt.see(TEXT, is_relayed=False)
    attempt.finish()
    assert attempt.call.is_unanswered is not is_output


def test_a_broken_message_has_its_id_and_counts_but_no_usage(attempt):
    """Billing its one output token would look like success."""
    attempt.see(START, is_relayed=True)
    attempt.read(attempt.final_events())
    assert (attempt.call.response_id, attempt.call.usage) == ("msg_1", None)
    assert attempt.call.review.endswith("; counted so far input_tokens=90 output_tokens=1")


@pytest.mark.req("REF-59")
@pytest.mark.parametrize(
    ("candidates", "is_broken"),
    [
        ([], False),
        ([WORD, WORD], True),
        ([WORD, WORD | STOP], False),
        ([WORD, STOP, {"groundingMetadata": {}}], False),
        ([WORD, WORD | {"index": 1}, STOP], True),
        ([WORD, {"finishReason": "MAX_TOKENS"}, WORD], True),
    ],
)
def test_gemini_must_finish_each_candidate(attempt, candidates, is_broken):
    """A blocked prompt has none. LiteLLM can continue an answer that has reached its limit."""
    for one in candidates:
        attempt.see_gemini_event({"candidates": [one]})
    assert attempt.is_cut_short is is_broken


@pytest.mark.req("REF-59")
@pytest.mark.parametrize(
    ("events", "is_complete", "is_broken"),
    [
        ([PROMPT], False, True),
        ([{"candidates": [WORD | STOP]} | PROMPT], False, False),
        ([{"candidates": [WORD | STOP]} | PROMPT, COUNT], True, False),
        ([{"candidates": [WORD]} | COUNT, {"candidates": [WORD | STOP]}], False, False),
        ([{"candidates": [WORD]} | PROMPT, BLOCKED | PROMPT], True, False),
        ([{"candidates": [WORD]} | PROMPT, BLOCKED], False, False),
        ([{"candidates": [WORD]}, {"candidates": [{"finishReason": "SAFETY"}]} | PROMPT], True, False),
    ],
)
def test_geminis_count_must_cover_its_output(attempt, events, is_complete, is_broken):
    """Its early chunks count only the prompt. A finished stream without the final count is not broken."""
    for event in events:
        attempt.see_gemini_event(event)
    assert (not attempt.is_cut_short and not attempt.awaits_count, attempt.is_broken) == (is_complete, is_broken)


@pytest.mark.req("REF-59")
@pytest.mark.parametrize("status", ["completed", "incomplete", "failed"])
def test_a_failed_response_is_listed_with_its_count(attempt, status):
    """An incomplete one has only reached its limit."""
    usage = {"input_tokens": 9, "output_tokens": 2}
    attempt.see_response_event({"type": f"response.{status}", "response": {"status": status, "usage": usage}})
    attempt.read(attempt.final_events())
    assert (attempt.call.usage, bool(attempt.call.review)) == (usage, status == "failed")


def test_a_broken_response_has_its_id(attempt):
    """Only its first events name it."""
    attempt.see_response_event({"type": "response.created", "response": {"id": "resp_1"}})
    attempt.see_response_event({"type": "response.output_text.delta", "delta": "a"})
    assert attempt.call.response_id == "resp_1"


class RustUpstreamError(Exception):
    """LiteLLM's, with the provider's status and body."""


@pytest.mark.req("REF-59")
@pytest.mark.parametrize(
    ("cause", "is_free"),
    [
        (RustUpstreamError(529, "overloaded"), True),
        (RustUpstreamError(200, "<html>"), False),
        (RuntimeError("could not reach the provider: tcp connect error"), True),
        (RuntimeError("upstream network error: connection closed before message completed"), False),
    ],
)
def test_only_an_error_status_or_no_connection_frees_a_call_from_rust(attempt, cause, is_free):
    """LiteLLM raises its own error from these."""
    attempt.is_sent, error = True, Exception("mapped")
    error.__cause__ = cause
    assert was_not_served(error, attempt) is is_free


@pytest.mark.parametrize(
    ("version", "warns"),
    [(versions.LOWEST, False), (f"{versions.LOWEST}.post1", False), (f"{versions.BELOW}.0rc1", True), ("1.99.0", True)],
)
def test_a_version_outside_the_extras_range_gets_a_warning(version, warns, tmp_path, monkeypatch, caplog):
    """It names both."""
    (tmp_path / "litellm.dist-info").mkdir()
    (tmp_path / "litellm.dist-info/METADATA").write_text(f"Name: litellm\nVersion: {version}\n")
    monkeypatch.syspath_prepend(tmp_path)
    [extra] = project_table("oceanway")["optional-dependencies"]["litellm"]
    versions.warn_if_untested()
    assert (f"{extra.replace('[proxy]', '')}. With LiteLLM {version}," in caplog.text) is warns
