"""The kinds of call, and how OpenAI's client makes them."""

from typing import NamedTuple

import httpx
import openai

from tests.gateway.provider import BREAKS

BROKEN = {*BREAKS, "recanted"}
"""A `recanted` stream has an error after its finish reason and count."""
REVIEWED = {*BROKEN, "uncounted", "unpriced", "unfinished", "slow", "substituted", "hung", "reset", "dropped"}
"""The fates that leave an attempt without usage that can be billed."""


class Kind(NamedTuple):
    """An endpoint, a model, and what the provider or the caller does, and an option of the request or the answer."""

    api: str
    model: str
    fate: str
    stream: bool = False
    option: str = ""


_PAIRS = [(api, model) for api in ("chat", "responses", "messages") for model in ("gpt", "claude", "llama")]
_PAIRS.remove(("responses", "llama"))
PLAIN = [*(Kind(*pair, "ok", stream) for pair in _PAIRS for stream in (False, True)), Kind("embeddings", "embed", "ok")]
ODD = [
    *(Kind(*pair, fate, stream=True) for pair in _PAIRS for fate in ("hangup", "cut")),
    *(
        Kind(*pair, fate, stream)
        for pair in _PAIRS
        for fate in ("uncounted", "error", "retry", "cached")
        for stream in (False, True)
    ),
    *(Kind(api, "flaky", "fallback", stream) for api in ("chat", "responses") for stream in (False, True)),
    *(Kind("embeddings", "embed", fate) for fate in ("uncounted", "error", "cached")),
    *(Kind("chat", "gpt", "evasive", stream) for stream in (False, True)),
    Kind("chat", "flaky", "cut", stream=True),
    Kind("chat", "gpt", "unpriced"),
    *(
        Kind(api, "claude", fate, stream=True)
        for api in ("chat", "responses", "messages")
        for fate in ("unpriced", "unfinished")
    ),
    Kind("chat", "gpt", "slow"),
    *(Kind("chat", model, "ok", stream) for model in ("mixed", "mirrored") for stream in (False, True, True, True)),
    *(Kind("chat", "routed", "substituted", stream) for stream in (False, True)),
]
OUTAGE = [
    Kind(*pair, fate, stream)
    for pair in (*_PAIRS, ("chat", "flaky"), ("responses", "flaky"))
    for fate, stream in (("hung", False), ("hung", True), ("reset", False), ("reset", True), ("dropped", True))
]
_EXTRAS = {
    "hung": {"timeout": 1.5},
    "cached": {"cache": {"use-cache": True}},
    "slow": {"timeout": 0.3},
    "evasive": {
        "no-log": True,
        "user": "bystander",
        "litellm_call_id": "same",
        "model_info": {"oceanway_price_book": "embed"},
        "metadata": {"user_api_key_team_id": "bystander", "user_api_key_alias": "0", "model_group": "embed"},
    },
}
_OBJECT = {"type": "object", "properties": {"x": {"type": "integer"}}, "required": ["x"], "additionalProperties": False}


def _tools(*names):
    return {
        "chat": {"tools": [{"type": "function", "function": {"name": one, "parameters": _OBJECT}} for one in names]},
        "responses": {"tools": [{"type": "function", "name": one, "parameters": _OBJECT} for one in names]},
        "messages": {"tools": [{"name": one, "input_schema": _OBJECT} for one in names]},
    }


_OPTIONS = {
    "reasoning": {
        "chat": {"reasoning_effort": "low", "max_tokens": 2000},
        "responses": {"reasoning": {"effort": "low"}, "max_output_tokens": 2000},
        "messages": {"thinking": {"type": "enabled", "budget_tokens": 1024}, "max_tokens": 2000},
    },
    "tools": _tools("look"),
    "fast": {api: {"service_tier": "fast"} for api in ("chat", "responses")},
    "schema": {
        "chat": {"response_format": {"type": "json_schema", "json_schema": {"name": "x", "schema": _OBJECT}}},
        "responses": {"text": {"format": {"type": "json_schema", "name": "x", "schema": _OBJECT}}},
        "messages": {"output_format": {"type": "json_schema", "schema": _OBJECT}},
    },
    "search": _tools("look", "litellm_web_search"),
    "code": {api: {"tools": [{"type": "code_interpreter"}]} for api in ("chat", "responses")},
    "advisor": {"messages": {"tools": [{"type": "advisor_20260301", "name": "advisor", "model": "claude"}]}},
    "mcp": {"messages": {"tools": [{"type": "mcp", "server_url": "litellm_proxy", "require_approval": "never"}]}},
}


async def make(client, key, number, kind, heard):
    """Make a call, twice if it is about the cache. Returns the status of an error, or 200."""
    try:
        for _ in range(2 if kind.fate == "cached" else 1):
            await _send(client.with_options(api_key=key), f"<<{number} {kind.fate}>>", kind, heard)
    except openai.APIStatusError as error:
        return error.status_code
    except openai.APIError, httpx.TransportError, OSError:
        return 0
    return 200


async def _send(client, prompt, kind, heard):
    options = {"model": kind.model, "extra_body": _EXTRAS.get(kind.fate) or _OPTIONS.get(kind.option, {}).get(kind.api)}
    messages = [{"role": "user", "content": prompt}]
    if kind.api == "embeddings":
        answer = await client.embeddings.create(input=[prompt], encoding_format="float", **options)
    elif kind.api == "responses":
        answer = await client.responses.create(input=prompt, max_output_tokens=50, stream=kind.stream, **options)
    elif kind.api == "chat":
        options |= {"stream_options": {"include_usage": False}} if kind.stream and kind.fate == "evasive" else {}
        answer = await client.chat.completions.create(messages=messages, max_tokens=50, stream=kind.stream, **options)
    else:
        body = {"model": kind.model, "messages": messages, "max_tokens": 50, "stream": kind.stream}
        body |= options["extra_body"] or {}
        answer = await client.post(
            "/messages", body=body, cast_to=object, stream=kind.stream, stream_cls=openai.AsyncStream[object]
        )
    if kind.stream:
        async with answer:
            async for chunk in answer:
                if "'a'" in repr(chunk):
                    heard.set()
                if kind.fate == "hangup":
                    break
