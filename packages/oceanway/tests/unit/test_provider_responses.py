"""The usage of a call is found in its response or its stream, and an incomplete stream is refused."""

from dataclasses import dataclass
from types import SimpleNamespace

import pytest
from pydantic import BaseModel

from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading
from oceanway.usage.providers.responses import usage_of

USAGE = {"input_tokens": 9, "output_tokens": 4}
START = {"type": "message_start", "message": {"id": "a", "usage": {"input_tokens": 9, "output_tokens": 1}}}
DELTA = {"type": "message_delta", "delta": {}, "usage": {"input_tokens": None, "output_tokens": 4}}
GEMINI = {"promptTokenCount": 9, "candidatesTokenCount": 4}
UNFINISHED = {"candidates": [{}], "usageMetadata": {"promptTokenCount": 9}}
STEPS = [{"event_type": "step.stop", "usage": {"input_tokens": 9, "output_tokens": count}} for count in (1, 2)]
SPEECH = {"serverContent": {"modelTurn": {"parts": [{"text": "a"}]}}}
TURN = {"serverContent": {"turnComplete": True}, "usageMetadata": {"promptTokenCount": 9, "responseTokenCount": 4}}
ROUND = {"candidates": [{"finishReason": "STOP"}], "usageMetadata": GEMINI}
CHUNK = {"id": "a", "choices": [{"delta": {"content": "a"}}], "usage": USAGE}
PIECE = {"type": "AIMessageChunk", "content": "a", "usage_metadata": USAGE}
TOOLS = [
    {"type": "web_search_call", "action": {"type": "search"}},
    {"type": "web_search_call", "action": {"type": "open_page"}},
    {"type": "file_search_call"},
    {"type": "file_search_call", "status": "failed"},
]
TEXT = CHUNK | {"usage": None}
END = {"id": "a", "choices": [{"delta": {}, "finish_reason": "stop"}]}
STREAM = [TEXT, END, {"id": "a", "choices": [], "usage": USAGE}]
ANSWER = {"id": "b", "choices": [{"message": {"content": "a"}, "finish_reason": "stop"}], "usage": None}
OTHER = {"id": "b"}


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
    "a gateway's zeros": ([START, DELTA | {"usage": USAGE | {"input_tokens": 0}}], USAGE),
    "input that turns out to be cached": (
        [START, DELTA | {"usage": {"input_tokens": 0, "cache_read_input_tokens": 9, "output_tokens": 4}}],
        {"input_tokens": 0, "cache_read_input_tokens": 9, "output_tokens": 4},
    ),
    "Azure's first chunk": ([{"id": "", "choices": []}, *STREAM], USAGE),
    "an ID for each chunk": ([one | {"id": str(n)} for n, one in enumerate([TEXT, *STREAM])], USAGE),
    "a repeated finish reason": ([TEXT, END, END | {"usage": USAGE}], USAGE),
    "Gemini's candidates": ([ROUND, ROUND | {"candidates": [{"index": 1, "finishReason": "STOP"}]}], GEMINI),
    "a lost output count": (
        {"usage": {"prompt_tokens": 9, "completion_tokens": None}},
        {"prompt_tokens": 9, "completion_tokens": None},
    ),
    "Cohere's units of an embedding": (Model.model_construct(output_tokens=None), {"input_tokens": 9}),
    "Bedrock's events": ([{"messageStop": {}}, {"metadata": {"usage": USAGE}}], USAGE),
    "Cohere's events": ([{"type": "message-end", "delta": {"usage": USAGE}}], USAGE),
    "Gemini's chunks": ([UNFINISHED, {"candidates": [{"finishReason": "STOP"}], "usageMetadata": GEMINI}], GEMINI),
    "Gemini's steps": ([*STEPS, {"event_type": "interaction.completed", "interaction": {"usage": USAGE}}], USAGE),
    "OpenAI's helper": ([{"type": "content.done"}, {"type": "chunk", "chunk": {"id": "a", "usage": USAGE}}], USAGE),
    "Gemini's turn": ([SPEECH, TURN], TURN["usageMetadata"]),
    "LangChain's chunks": ([PIECE, {"type": "AIMessageChunk", "response_metadata": {"stop_reason": "end"}}], USAGE),
    "only the last chunk": (CHUNK | {"choices": [{"delta": {"content": ""}}]}, USAGE),
    "only LangChain's last chunk": (PIECE | {"content": ""}, USAGE),
    "usage itself": (Model(), USAGE),
    "a lost input count": (Model.model_construct(input_tokens=None), USAGE | {"input_tokens": None}),
    "the same in a response": ({"usage": USAGE | {"input_tokens": None}}, USAGE | {"input_tokens": None}),
    "OpenAI's tools": (
        {"usage": USAGE, "output": [*TOOLS, {"type": "image_generation_call", "svg_usage": USAGE}]},
        USAGE
        | {
            "beside_usage": {
                "web_search_requests": 1,
                "file_search_requests": 1,
                "image_generation_requests": 1,
                "svg": [USAGE],
            }
        },
    ),
    "counted tools": (
        {"usage": USAGE, "output": TOOLS[:2], "tool_usage": {"web_search": {"num_requests": 0}}},
        USAGE | {"tool_usage": {"web_search": {"num_requests": 0}}},
    ),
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


@pytest.mark.parametrize("reported", [USAGE, {"usage": 5, "meta": 1, "message": 2}, None])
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
        ({"type": "message", "content": [], "stop_reason": None, "usage": USAGE}, "stop_reason"),
        ({"status": "in_progress", "usage": USAGE}, "in progress"),
        (STEPS, "interaction.completed"),
        ([CHUNK, CHUNK], "finish reason"),
        ([PIECE], "finish reason"),
        ([{"id": "b", "usage": USAGE}, CHUNK | {"usage": None}], "one response"),
        ([{"response": {"id": "a", "usage": USAGE}}, {"response": {"id": "b"}}], "one response"),
        (
            [{"messageStart": {"role": "a"}}, {"metadata": {"usage": USAGE}}, {"messageStart": {"role": "a"}}],
            "one response",
        ),
        ([TEXT | OTHER, *STREAM], "one response"),
        ([TEXT | OTHER, END | OTHER, *STREAM], "one response"),
        ([one | {"id": None} for one in (TEXT, END, *STREAM)], "one response"),
        ([ANSWER, ANSWER | {"id": "a", "usage": USAGE}], "one response"),
        ([{"object": "response", "id": "b"}, {"object": "response", "id": "a", "usage": USAGE}], "one response"),
        ([ROUND, ROUND], "one response"),
        ([UNFINISHED | {"usageMetadata": GEMINI | {"candidatesTokenCount": 50}}, ROUND], "one response"),
        (
            [PIECE | {"id": "lc_run-b", "usage_metadata": None}, PIECE | {"id": "lc_run-a", "chunk_position": "last"}],
            "one response",
        ),
        ([START, DELTA | {"usage": USAGE | {"output_tokens": None}}], "output_tokens: is missing"),
        (ANSWER, "usage: is missing from the response"),
        (SimpleNamespace(candidates=[], usage_metadata=None), "usage: is missing from the response"),
        ([TURN, TURN], "each call, turn"),
        ([TURN, SPEECH], "each call, turn"),
        ([ROUND, ROUND | {"usageMetadata": GEMINI | {"promptTokenCount": 20}}], "one response"),
        ([ROUND | {"responseId": "a"}, ROUND | {"responseId": "b"}], "one response"),
        (ROUND | {"automatic_function_calling_history": [{}]}, "last tool round"),
    ],
)
def test_anything_but_one_whole_call_is_refused(reported, reason):
    """Billing the last usage seen would drop tokens."""
    with pytest.raises(InvalidValue, match=reason):
        usage_of(reported)


@pytest.mark.parametrize("rules", [1, 2, 3])
def test_a_null_output_count_is_refused_unless_there_was_no_output(rules):
    """An embedding shows that by its total, or by a price book without an output price."""
    lost = {"prompt_tokens": 9, "completion_tokens": None}
    with pytest.raises(InvalidValue, match="completion_tokens: must not be null"):
        reading.read(lost, USAGE, rules)
    for reported, units in ((lost | {"total_tokens": 9}, USAGE), (lost, ["input_tokens"])):
        assert reading.canonical(reading.read(reported, units, rules)) == {"input_tokens": "9"}
    with pytest.raises(InvalidValue, match=r"must not be null|exceeds the sum"):
        reading.read(lost | {"total_tokens": 13}, USAGE, rules)


def test_a_cut_stream_and_its_retry_are_refused_without_ids_too():
    """Each stream alone is billed, also if it repeats its role."""
    role, text = {"role": "assistant"}, {"content": "a"}
    tool, more = ({"tool_calls": [{"index": 0, "function": part}]} for part in ({"name": "f"}, {"arguments": "1"}))
    end = [{"choices": [{"delta": role, "finish_reason": "stop"}]}, {"choices": [], "usage": USAGE}]
    for deltas, cut in (
        ([role, text, text], 2),
        ([role | text, text], 1),
        ([role, role | text, role | text], 2),
        ([role | tool, more], 1),
        ([role, text, role | tool, more], 3),
    ):
        chunks = [{"choices": [{"delta": delta}]} for delta in deltas]
        assert usage_of([*chunks, *end]) == USAGE
        with pytest.raises(InvalidValue, match="one response"):
            usage_of([*chunks[:cut], *chunks, *end])
    created = {"type": "response.created", "response": {}}
    with pytest.raises(InvalidValue, match="one response"):
        usage_of([created, created, {"type": "response.completed", "response": {"usage": USAGE}}])
