"""What the local server answers. These follow the SDKs' types; they are not recordings.

Every call has 1,000 input and 200 output tokens.
"""

CHAT_USAGE = {"prompt_tokens": 1000, "completion_tokens": 200, "total_tokens": 1200}
USAGE = {"input_tokens": 1000, "output_tokens": 200}
_CHAT = {"id": "c", "created": 1, "model": "m"}


def chat(**usage):
    """OpenAI's chat completion."""
    choice = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "a"}}
    return _CHAT | {"object": "chat.completion", "choices": [choice], "usage": CHAT_USAGE | usage}


def chat_chunks(*, running=False):
    """Its stream, optionally with running totals."""
    chunk = _CHAT | {"object": "chat.completion.chunk"}
    early = {"usage": CHAT_USAGE | {"completion_tokens": 1, "total_tokens": 1001}} if running else {}
    return [
        chunk | early | {"choices": [{"index": 0, "delta": {"role": "assistant", "content": "a"}}]},
        chunk | {"choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}]},
        chunk | {"choices": [], "usage": CHAT_USAGE},
    ]


def response(*output):
    """OpenAI's response with these output items."""
    usage = USAGE | {"total_tokens": 1200, "input_tokens_details": {"cached_tokens": 0}}
    return {"id": "r", "object": "response", "status": "completed", "output": list(output), "usage": usage}


SEARCH = {"id": "s", "type": "web_search_call", "status": "completed", "action": {"type": "search", "query": "q"}}
RESPONSE_EVENTS = [
    {"type": "response.created", "response": response() | {"status": "in_progress", "usage": None}},
    {"type": "response.completed", "response": response(SEARCH)},
]
DRAWING = {
    "created": 1,
    "data": [],
    "usage": USAGE | {"total_tokens": 1200},
    "svg_usage": {"model": "m", "input_tokens": 10, "output_tokens": 30, "reasoning_tokens": 5, "total_tokens": 40},
}
_PAINTED = USAGE | {"total_tokens": 1200, "input_tokens_details": {"text_tokens": 1000, "image_tokens": 0}}
IMAGE = {"created": 1, "data": [{"b64_json": "AA=="}], "usage": _PAINTED}


def image_events(kind):
    """The stream of `image_generation` or `image_edit`."""
    picture = {"b64_json": "AA=="}
    return [picture | {"type": f"{kind}.partial_image"}, picture | {"type": f"{kind}.completed", "usage": _PAINTED}]


_TEXT = {"type": "text", "text": "a"}
MESSAGE = {"id": "a", "type": "message", "role": "assistant", "model": "m", "content": [_TEXT]}
MESSAGE |= {"stop_reason": "end_turn", "usage": USAGE | {"server_tool_use": {"web_search_requests": 2}}}
_STARTED = MESSAGE | {"content": [], "stop_reason": None, "usage": USAGE | {"output_tokens": 1}}
MESSAGE_EVENTS = [
    {"type": "message_start", "message": _STARTED},
    {"type": "content_block_start", "index": 0, "content_block": _TEXT},
    {"type": "content_block_stop", "index": 0},
    {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": {"output_tokens": 200}},
    {"type": "message_stop"},
]

_COUNTS = {"promptTokenCount": 1000, "candidatesTokenCount": 150, "thoughtsTokenCount": 50, "totalTokenCount": 1200}
UNFINISHED = {"candidates": [{"content": {"parts": [{"text": "a"}]}}], "usageMetadata": {"promptTokenCount": 1000}}


def content(part=None, **candidate):
    """Gemini's response."""
    parts = {"role": "model", "parts": [part or {"text": "a"}]}
    return {"candidates": [{"content": parts, "finishReason": "STOP"} | candidate], "usageMetadata": _COUNTS}


_TOTALS = {"total_input_tokens": 1000, "total_output_tokens": 200, "total_tokens": 1200}
STEPS = [
    {"event_type": "interaction.created", "interaction": {"id": "i", "status": "in_progress"}},
    {"event_type": "step.stop", "index": 0, "usage": _TOTALS | {"total_output_tokens": 5, "total_tokens": 1005}},
    {"event_type": "interaction.completed", "interaction": {"id": "i", "status": "completed", "usage": _TOTALS}},
]
TURN = {
    "server_content": {"turn_complete": True},
    "usage_metadata": {
        "prompt_token_count": 1000,
        "response_token_count": 150,
        "thoughts_token_count": 50,
        "total_token_count": 1150,
    },
}

_BILLED = {"billed_units": USAGE, "tokens": {"input_tokens": 1500, "output_tokens": 210}}
COHERE = {
    "id": "h",
    "finish_reason": "COMPLETE",
    "message": {"role": "assistant", "content": [_TEXT]},
    "usage": _BILLED,
}
COHERE_EVENTS = [
    {"type": "message-start", "id": "h", "delta": {"message": {"role": "assistant"}}},
    {"type": "message-end", "delta": {"finish_reason": "COMPLETE", "usage": _BILLED}},
]
