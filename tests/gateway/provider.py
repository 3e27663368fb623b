"""A fake of the providers that remembers what it served. A prompt `<<17 cut>>` is a number and fate."""

import asyncio
import json
import random
import re
from base64 import b64encode
from collections import Counter, defaultdict
from contextlib import suppress
from typing import NamedTuple
from uuid import uuid4
from zlib import crc32

from aiohttp import web

BREAKS = ("cut", "ended", "failed")
"""After some words, the connection is lost, the body ends as if it were complete, or an error event comes."""


class Served(NamedTuple):
    """The tokens of one answer; `fresh` are the input tokens that were not cached."""

    model: str
    fresh: int
    cached: int
    output: int


class Provider:
    """Any other request is noted in `strays`, also one that the proxy sends here as to its HTTP proxy.

    What the proxy asks for itself, as a mirror or a judge, is counted in `own`.
    """

    def __init__(self, seed):
        self.served, self.tries, self.strays = defaultdict(list), Counter(), []
        self.own = Counter()
        self.heard = defaultdict(asyncio.Event)  # by number: the caller has received the first word
        self._random = random.Random(seed)

    async def start(self):
        """Listen on a free port."""
        self.runner = web.ServerRunner(web.Server(self._answer), shutdown_timeout=0.1)
        await self.runner.setup()
        await web.TCPSite(self.runner, "127.0.0.1", 0).start()
        self.url = f"http://127.0.0.1:{self.runner.addresses[0][1]}"

    async def _answer(self, request):
        write = _WRITERS.get(request.path.rpartition("/")[2])
        if write is None:
            return self._other(request.message.path)
        text = await request.text()
        body, (number, fate) = json.loads(text), re.search(r"<<(\d+) (\w+)>>", text).groups()
        named = re.search(r"/models?/([^/:]+)", request.path)
        body |= {"model": named[1], "stream": True} if named else {}
        self.tries[number] += 1
        is_first = self.tries[number] == 1
        if fate == "error" or (fate == "retry" and is_first) or (fate == "fallback" and body["model"] != "spare"):
            return web.json_response({"error": {"message": "overloaded", "type": "server_error"}}, status=500)
        if fate in {"hung", "reset", "dropped"} and body["model"] != "spare":
            return await self._fail(request, write, body, fate)
        draw = self._random.randint
        counts = (draw(1, 900), 0, 0) if write is _embedding else (draw(1, 900), draw(0, 1) * 128, draw(2, 50))
        served = Served(body.get("models", [body["model"]])[0].removeprefix("openrouter/"), *counts)
        if served.model in {"shadow", "judge"}:
            self.own[served.model] += 1
        else:
            self.served[int(number)].append(served)
        whole, events = write(served, body, has_count=fate != "uncounted")
        if fate == "unpriced" and write is _message:
            events[0]["message"]["usage"]["service_tier"] = "priority"
        elif fate == "unpriced":
            whole["service_tier"] = "priority"
        if served.model == "judge":
            whole["choices"][0]["message"]["content"] = '{"overall_score": 0}'
        if fate == "unfinished":
            del events[-2]["usage"]
        await asyncio.sleep(1 if fate == "slow" else 0)
        if not body.get("stream"):
            return web.json_response(whole)
        end = b"data: [DONE]\n\n" if write is _chat else b""
        return await self._stream(request, events, end, fate if is_first else "ok", int(number))

    async def _fail(self, request, write, body, fate):
        """An outage: no answer in time, a lost connection, or a stream that breaks before its first word."""
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        if fate == "dropped":
            first = write(Served(body["model"], 9, 0, 1), body, has_count=True)[1][0]
            for choice in first.get("choices", ()):
                choice["delta"]["content"] = ""
            response = await self._stream(request, [first], b"", fate)
        await asyncio.sleep(2 if fate == "hung" else 0.05)
        if request.transport:
            request.transport.abort()
        return response

    def _other(self, path):
        if path == "/v1/moderations":
            return web.json_response({"id": "modr_1", "model": "omni-moderation-latest", "results": []})
        if path != "/v1/models":
            self.strays.append(path)
        return web.Response(status=404)

    async def _stream(self, request, events, end, fate, number=0):
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        try:
            await response.prepare(request)
            for place, event in enumerate(events):
                if fate in BREAKS and place == 3:
                    with suppress(TimeoutError):  # a busy proxy loses what it has not read before the break
                        await asyncio.wait_for(self.heard[number].wait(), 10)
                    if fate == "cut":
                        request.transport.abort()
                    elif fate == "failed":
                        await response.write(_encode(request.path, _failure(request.path, events[-1])))
                    return response
                await response.write(_encode(request.path, event))
                await asyncio.sleep(0.05 if fate in {"hangup", *BREAKS} else 0)
            await response.write(_encode(request.path, _failure(request.path, {})) if fate == "recanted" else end)
        except ConnectionError:
            pass
        return response


def _chat(served, body, *, has_count):
    head = {"id": f"chatcmpl-{uuid4()}", "created": 1, "model": served.model}
    prompt = served.fresh + served.cached
    usage = {"prompt_tokens": prompt, "completion_tokens": served.output, "total_tokens": prompt + served.output}
    counted = {"usage": usage | {"prompt_tokens_details": {"cached_tokens": served.cached}}} if has_count else {}
    choice = {"index": 0, "message": {"role": "assistant", "content": "a b c d"}, "finish_reason": "stop"}
    chunk = head | {"object": "chat.completion.chunk"}
    events = [chunk | {"choices": [{"index": 0, "delta": {"role": "assistant", "content": word}}]} for word in "abcd"]
    if served.model == "running":  # vLLM's continuous_usage_stats
        events = [one | {"usage": usage | {"completion_tokens": 1, "total_tokens": prompt + 1}} for one in events]
    events.append(chunk | {"choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}]})
    if counted and (body.get("stream_options", {}).get("include_usage") or body.get("usage")):
        events.append(chunk | {"choices": []} | counted)
    return head | {"object": "chat.completion", "choices": [choice]} | counted, events


def _embedding(served, _body, *, has_count):
    counted = {"usage": {"prompt_tokens": served.fresh, "total_tokens": served.fresh}} if has_count else {}
    data = [{"object": "embedding", "index": 0, "embedding": [0.5]}]
    return {"object": "list", "model": served.model, "data": data} | counted, []


def _response(served, _body, *, has_count):
    prompt = served.fresh + served.cached
    usage = {"input_tokens": prompt, "output_tokens": served.output, "total_tokens": prompt + served.output}
    usage |= {
        "input_tokens_details": {"cached_tokens": served.cached},
        "output_tokens_details": {"reasoning_tokens": 0},
    }
    text = {"type": "output_text", "text": "abcd", "annotations": []}
    item = {"type": "message", "id": "msg_1", "role": "assistant", "status": "completed", "content": [text]}
    head = {"id": f"resp_{uuid4().hex}", "object": "response", "created_at": 1, "model": served.model}
    whole = head | {"status": "completed", "output": [item]} | ({"usage": usage} if has_count else {})
    delta = {"type": "response.output_text.delta", "item_id": "msg_1", "output_index": 0, "content_index": 0}
    return whole, [
        {"type": "response.created", "response": head | {"status": "in_progress", "output": []}},
        {"type": "response.output_item.added", "output_index": 0, "item": item | {"content": []}},
        *(delta | {"delta": word} for word in "abcd"),
        {"type": "response.output_item.done", "output_index": 0, "item": item},
        {"type": "response.completed", "response": whole},
    ]


def _message(served, _body, *, has_count):
    usage = {"input_tokens": served.fresh, "cache_read_input_tokens": served.cached, "output_tokens": served.output}
    usage = usage if has_count else dict.fromkeys(usage, 0)
    head = {"id": f"msg_{uuid4().hex}", "type": "message", "role": "assistant", "model": served.model}
    whole = head | {"content": [{"type": "text", "text": "abcd"}], "stop_reason": "end_turn", "usage": usage}
    last = {"output_tokens": usage["output_tokens"]}
    return whole, [
        {"type": "message_start", "message": head | {"content": [], "usage": usage | {"output_tokens": 1}}},
        {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}},
        *({"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": one}} for one in "abcd"),
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": last},
        {"type": "message_stop"},
    ]


def _gemini(served, _body, **_):
    """Each chunk has a count, but only the last one counts the output."""
    prompt, head = served.fresh + served.cached, {"responseId": f"resp_{uuid4().hex}"}
    usage = {"promptTokenCount": prompt, "cachedContentTokenCount": served.cached, "totalTokenCount": prompt}
    candidates = [{"content": {"role": "model", "parts": [{"text": word}]}} for word in "abcd"]
    candidates[-1]["finishReason"] = "STOP"
    usages = [usage] * 3 + [usage | {"candidatesTokenCount": served.output, "totalTokenCount": prompt + served.output}]
    return None, [head | {"candidates": [one], "usageMetadata": n} for one, n in zip(candidates, usages, strict=True)]


def _converse(served, _body, **_):
    usage = {"inputTokens": served.fresh, "cacheReadInputTokens": served.cached, "outputTokens": served.output}
    return None, [
        ("messageStart", {"role": "assistant"}),
        *(("contentBlockDelta", {"contentBlockIndex": 0, "delta": {"text": word}}) for word in "abcd"),
        ("contentBlockStop", {"contentBlockIndex": 0}),
        ("messageStop", {"stopReason": "end_turn"}),
        ("metadata", {"usage": usage | {"totalTokens": sum(served[1:])}, "metrics": {"latencyMs": 5}}),
    ]


def _failure(path, last):
    """The event with which a provider gives up. The Responses API sends a count with it."""
    error = {"message": "overloaded", "type": "overloaded_error", "code": 503}
    if path.startswith("/model/"):
        return "modelStreamErrorException", error
    if "response" in last:
        failed = {"status": "failed", "error": error | {"code": "server_error"}}
        return {"type": "response.failed", "response": last["response"] | failed}
    return {"error": error} | ({"type": "error"} if "type" in last else {})


def _encode(path, event):
    """A server-sent event, or for Bedrock a frame of an AWS event stream."""
    if not path.startswith("/model/"):
        name = f"event: {event['type']}\n" if "type" in event else ""
        return f"{name}data: {json.dumps(event)}\n\n".encode()
    if isinstance(event, dict):
        event = "chunk", {"bytes": b64encode(json.dumps(event).encode()).decode()}
    kind = b"exception" if event[0].endswith("Exception") else b"event"
    headers = (b":message-type", kind), (b":%b-type" % kind, event[0].encode())
    head = b"".join(b"%c%b\7%b%b" % (len(name), name, len(value).to_bytes(2), value) for name, value in headers)
    content = head + json.dumps(event[1]).encode()
    frame = (len(content) + 16).to_bytes(4) + len(head).to_bytes(4)
    frame += crc32(frame).to_bytes(4) + content
    return frame + crc32(frame).to_bytes(4)


_WRITERS = {
    "completions": _chat,
    "embeddings": _embedding,
    "responses": _response,
    "messages": _message,
    "gemini-pro:streamGenerateContent": _gemini,
    "converse-stream": _converse,
    "invoke-with-response-stream": _message,
}
