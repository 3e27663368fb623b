"""The usage of a call is found in its response or its stream, and an incomplete stream is refused."""

from dataclasses import dataclass
from types import SimpleNamespace

import pytest
from pydantic import BaseModel

from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers.responses import usage_of

USAGE = {"input_tokens": 9, "output_tokens": 4}
START = {"type": "message_start", "message": {"id": "a", "usage": {"input_tokens": 9, "output_tokens": 1}}}
DELTA = {"type": "message_delta", "delta": {}, "usage": {"input_tokens": None, "output_tokens": 4}}
GEMINI = {"promptTokenCount": 9, "candidatesTokenCount": 4}
UNFINISHED = {"candidates": [{}], "usageMetadata": {"promptTokenCount": 9}}


class Model(BaseModel):
    """A usage object of an SDK."""

    input_tokens: int = 9
    output_tokens: int = 4
    details: None = None


@dataclass
class Record:
    """A usage object of a caller."""

    input_tokens: int = 9
    output_tokens: int = 4


FOUND = {
    "Pydantic": (SimpleNamespace(usage=Model()), USAGE),
    "dataclass": (SimpleNamespace(usage=Record()), USAGE),
    "namespace": ({"usage": SimpleNamespace(**USAGE)}, USAGE),
    "hosted tools": ({"usage": USAGE, "tool_usage": {"a": 1}}, USAGE | {"tool_usage": {"a": 1}}),
    "Cohere's embeddings": ({"meta": {"billed_units": USAGE}}, {"billed_units": USAGE}),
    "OpenAI's chunks": ([{"id": "a", "usage": None}, {"id": "a", "usage": USAGE}], USAGE),
    "running totals": ([{"id": "a", "usage": {"input_tokens": 9}}, {"id": "a", "usage": USAGE}], USAGE),
    "OpenAI's events": ([{"response": {"usage": None}}, {"response": {"usage": USAGE}}], USAGE),
    "Anthropic's events": ([START, {"type": "ping"}, DELTA, {"type": "message_stop"}], USAGE),
    "Bedrock's events": ([{"messageStop": {}}, {"metadata": {"usage": USAGE}}], USAGE),
    "Cohere's events": ([{"type": "message-end", "delta": {"usage": USAGE}}], USAGE),
    "Gemini's chunks": ([UNFINISHED, {"candidates": [{"finishReason": "STOP"}], "usageMetadata": GEMINI}], GEMINI),
    "LangChain's original": (
        {"usage_metadata": USAGE, "response_metadata": {"usage": USAGE | {"server_tool_use": {"a": 1}}}},
        USAGE | {"server_tool_use": {"a": 1}},
    ),
    "LangChain's partial original": (
        {"usage_metadata": USAGE, "response_metadata": {"usage": {"output_tokens": 4}}},
        USAGE,
    ),
    "LangChain's increments": (
        [SimpleNamespace(usage_metadata=USAGE | {"input_token_details": {"audio": 1}})] * 2,
        {"input_tokens": 18, "output_tokens": 8, "input_token_details": {"audio": 2}},
    ),
}


@pytest.mark.parametrize(("reported", "expected"), FOUND.values(), ids=FOUND)
def test_the_usage_is_found(reported, expected):
    """Running totals replace each other, and increments are added."""
    assert usage_of(reported) == expected


@pytest.mark.parametrize("reported", [USAGE, Model(), {"usage": 5, "meta": 1, "message": 2}, None])
def test_usage_itself_is_returned_unchanged(reported):
    """A unit can have the name of a response's member."""
    assert usage_of(reported) is reported


@pytest.mark.parametrize(
    ("reported", "reason"),
    [
        ([], "include_usage"),
        ([{"id": "a", "usage": None}], "include_usage"),
        ([START], "message_delta"),
        (DELTA, "message_start"),
        ([START, DELTA, START, DELTA], "one stream"),
        ([UNFINISHED, UNFINISHED], "finish reason"),
        ([{"id": "a", "usage": USAGE}, {"id": "b", "usage": USAGE}], "one response"),
        ([{"usage": USAGE}, {"usage": USAGE}], "one response"),
    ],
)
def test_anything_but_one_whole_call_is_refused(reported, reason):
    """Billing the last usage seen would drop tokens."""
    with pytest.raises(InvalidValue, match=reason):
        usage_of(reported)
