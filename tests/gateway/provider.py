"""A fake of the providers that remembers what it served. A prompt `<<17 cut>>` is a number and fate."""

import asyncio
import json
import random
import re
from base64 import b64encode
from collections import Counter, defaultdict
from contextlib import suppress
from zlib import crc32

from aiohttp import web

from tests.gateway import formats
from tests.gateway.formats import Served

BREAKS = ("cut", "ended", "failed")
"""After some words, the connection is lost, the body ends as if it were complete, or an error event comes."""
CUTS = (*BREAKS, "short")
"""A `short` body ends just before the event with the final count. Any cut of a whole answer loses its second half."""


class Provider:
    """Any other request is noted in `strays`, also one that the proxy sends here as to its HTTP proxy.

    What the proxy asks for itself, as a mirror or a judge, is counted in `own`.
    """

    def __init__(self, seed):
        self.served, self.tries, self.strays = defaultdict(list), Counter(), []
        self.own = Counter()
        self.scripts = {}  # by number: the answer to give, in place of a random one
        self.asked = {}  # by number: the writer, and whether a stream was asked for
        self.heard = defaultdict(asyncio.Event)  # by number: the caller has received the first word
        self._random = random.Random(seed)

    async def start(self):
        """Listen on a free port."""
        self.runner = web.ServerRunner(web.Server(self._answer), shutdown_timeout=0.1)
        await self.runner.setup()
        await web.TCPSite(self.runner, "127.0.0.1", 0).start()
        self.url = f"http://127.0.0.1:{self.runner.addresses[0][1]}"

    async def _answer(self, request):
        write = formats.WRITERS.get(action := re.split("[/:]", request.path)[-1])
        if write is None:
            return self._other(request.message.path)
        text = await request.text()
        body, (number, fate) = json.loads(text), re.search(r"<<(\d+) (\w+)>>", text).groups()
        named = re.search(r"/models?/([^/:]+)", request.path)
        body = {"model": action} | body | ({"model": named[1], "stream": "stream" in action} if named else {})
        self.asked[int(number)] = write, bool(body.get("stream"))
        self.tries[number] += 1
        is_first = self.tries[number] == 1
        if fate == "error" or (fate == "retry" and is_first) or (fate == "fallback" and body["model"] != "spare"):
            return web.json_response({"error": {"message": "overloaded", "type": "server_error"}}, status=500)
        if fate in {"hung", "reset", "dropped", "garbled"} and body["model"] != "spare":
            return await self._fail(request, write, body, fate)
        served = self._serve(int(number), write, body.get("models", [body["model"]])[0].removeprefix("openrouter/"))
        whole, events = write(served, body, has_count=fate != "uncounted")
        if fate == "unpriced" and write is formats.message:
            events[0]["message"]["usage"]["service_tier"] = "priority"
        elif fate == "unpriced":
            whole["service_tier"] = "priority"
        if served.model == "judge":
            whole["choices"][0]["message"]["content"] = '{"overall_score": 0}'
        if fate == "unfinished":
            del events[-2]["usage"]
        await asyncio.sleep(1 if fate == "slow" else 0)
        if not body.get("stream"):
            return await self._halve(request, json.dumps(whole).encode()) if fate in CUTS else web.json_response(whole)
        end = b"data: [DONE]\n\n" if write is formats.chat else b""
        if fate == "short":
            events, end = events[: -2 if write is formats.message else -1], b""
        return await self._stream(request, events, end, fate if is_first else "ok", int(number))

    def _serve(self, number, write, model):
        draw = self._random.randint
        counts = (draw(1, 900), 0, 0) if write is formats.embedding else (draw(1, 900), draw(0, 1) * 128, draw(2, 50))
        served = formats.countable(write, self.scripts.get(number, Served("", *counts))._replace(model=model))
        if model in {"shadow", "judge"}:
            self.own[model] += 1
        else:
            self.served[number].append(served)
        return served

    async def _halve(self, request, body):
        response = web.StreamResponse(headers={"content-type": "application/json", "content-length": str(len(body))})
        await response.prepare(request)
        await response.write(body[: len(body) // 2])
        request.transport.close()
        return response

    async def _fail(self, request, write, body, fate):
        """An outage: no answer in time, a lost connection, a stream that breaks before its first word, or no JSON."""
        if fate == "garbled":
            return web.Response(text="<html>")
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
        if path not in {"/v1/models", "/v1/models/user"}:
            self.strays.append(path)
        return web.Response(status=404)

    async def _stream(self, request, events, end, fate, number=0):
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        third = next((event for event in events if '"c"' in json.dumps(event)), None)
        try:
            await response.prepare(request)
            for event in events:
                if fate in BREAKS and event is third:
                    with suppress(TimeoutError):  # a busy proxy loses what it has not read before the break
                        await asyncio.wait_for(self.heard[number].wait(), 10)
                    if fate == "cut":
                        request.transport.abort()
                    elif fate == "failed":
                        await response.write(_encode(request.path, _failure(request.path, events[-1])))
                    return response
                await response.write(_encode(request.path, event))
                await asyncio.sleep(0.05 if fate == "hangup" else 0)
            await response.write(_encode(request.path, _failure(request.path, {})) if fate == "recanted" else end)
        except ConnectionError:
            pass
        return response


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
