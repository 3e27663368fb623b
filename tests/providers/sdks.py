"""What the real SDKs make of a local server's answers is billed whole or refused, as its dictionary is."""

import json
import sys
from collections import deque
from decimal import Decimal
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import anthropic
import cohere
import openai
from google import genai

from tests.providers import answers
from tests.providers.billing import amount

_PRICES = {"input_tokens": 1, "output_tokens": 10, "web_search_requests": 10_000, "output_image_tokens": 40}
PRICES = {unit: Decimal(price) for unit, price in (_PRICES | {"svg_input_tokens": 2, "svg_output_tokens": 20}).items()}
TOKENS, IMAGE, SEARCH, REFUSED = 3000, 9000, 10_000, None
ASK = {"model": "m", "messages": [{"role": "user", "content": "q"}]}
UPCOMING = deque()
LOST = object()
"""In place of an answer: the connection closes."""


class Provider(BaseHTTPRequestHandler):
    """Sends the next answer: an object as JSON, and a list as server-sent events."""

    def do_POST(self):
        """Answer any request."""
        self.rfile.read(int(self.headers["content-length"]))
        self.send(UPCOMING.popleft())

    def send(self, answer):
        """Write the response."""
        if answer is LOST:
            return
        is_stream = isinstance(answer, list)
        body = ("".join(map(_event, answer)) if is_stream else json.dumps(answer)).encode()
        self.send_response(200)
        self.send_header("content-type", "text/event-stream" if is_stream else "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """Be quiet."""


def _event(event):
    name = event.get("type") or event.get("event_type")
    return (f"event: {name}\n" if name else "") + f"data: {json.dumps(event)}\n\n"


def served(call, *given):
    """What the call returns if the provider gives these answers."""
    UPCOMING.extend(given)
    found = call()
    assert not UPCOMING, "the SDK made fewer requests than expected"
    return found


def _events(manager):
    with manager as stream:
        return list(stream)


def _openai(url):
    client = openai.OpenAI(base_url=url, api_key="local", max_retries=0)
    chats, running = client.chat.completions, answers.chat_chunks(running=True)
    yield "chat", served(lambda: chats.create(**ASK), answers.chat()), TOKENS
    lost = served(lambda: chats.create(**ASK), answers.chat(prompt_tokens=None, total_tokens=None))
    yield "chat without an input count", lost, REFUSED
    yield "its usage object", lost.usage, REFUSED
    for name, chunks, right in (
        ("chunks", answers.chat_chunks(), TOKENS),
        ("chunks, cut", answers.chat_chunks()[:2], REFUSED),
        ("running totals", running, TOKENS),
        ("running totals, cut", running[:1], REFUSED),
    ):
        yield name, served(lambda: list(chats.create(**ASK, stream=True)), chunks), right
        yield f"{name}, by the helper", served(lambda: _events(chats.stream(**ASK)), chunks), right

    def respond(**options):
        return client.responses.create(model="m", input="q", **options)

    yield "two searches", served(respond, answers.response(answers.SEARCH, answers.SEARCH)), TOKENS + 2 * SEARCH
    yield "unpriced file search", served(respond, answers.response({"type": "file_search_call"})), REFUSED
    yield "events", served(lambda: list(respond(stream=True)), answers.RESPONSE_EVENTS), TOKENS + SEARCH
    yield "events, cut", served(lambda: list(respond(stream=True)), answers.RESPONSE_EVENTS[:1]), REFUSED
    yield "drawing", served(lambda: client.images.generate(prompt="q"), answers.DRAWING), TOKENS + 620
    edit = partial(client.images.edit, image=b"a")
    for kind, paint in (("image_generation", client.images.generate), ("image_edit", edit)):
        image = served(partial(paint, prompt="q"), answers.IMAGE)
        yield kind, image, IMAGE
        yield f"{kind}, its usage object", image.usage, IMAGE
        events = served(lambda: list(paint(prompt="q", stream=True)), answers.image_events(kind))  # noqa: B023
        yield f"{kind}, events", events, IMAGE


def _anthropic(url):
    messages, ask = anthropic.Anthropic(base_url=url, api_key="local", max_retries=0).messages, ASK | {"max_tokens": 9}

    def snapshot():
        with messages.stream(**ask) as stream:
            stream.until_done()
            return stream.current_message_snapshot

    yield "message", served(lambda: messages.create(**ask), answers.MESSAGE), TOKENS + 2 * SEARCH
    for name, events, right in (
        ("whole", answers.MESSAGE_EVENTS, TOKENS),
        ("cut", answers.MESSAGE_EVENTS[:3], REFUSED),
    ):
        yield f"events, {name}", served(lambda: list(messages.create(**ask, stream=True)), events), right
        yield f"the helper's events, {name}", served(lambda: _events(messages.stream(**ask)), events), right
        yield f"the helper's message, {name}", served(snapshot, events), right


def _gemini(url):
    client = genai.Client(api_key="local", vertexai=False, http_options={"base_url": url})

    def clock() -> str:
        """Tell the time."""
        return "noon"

    def generate(**config):
        return client.models.generate_content(model="m", contents="q", config=config)

    def stream(**config):
        return list(client.models.generate_content_stream(model="m", contents="q", config=config))

    def interact():
        return list(client.interactions.create(model="m", input="q", stream=True))

    grounded = answers.content(groundingMetadata={"webSearchQueries": ["a", "b", "c"]})
    rounds = answers.content({"functionCall": {"name": "clock", "args": {}}}), answers.content()
    yield "response", served(generate, answers.content()), TOKENS
    yield "three searches", served(generate, grounded), TOKENS + 3 * SEARCH
    yield "tool rounds", served(lambda: generate(tools=[clock]), *rounds), REFUSED
    yield "chunks", served(stream, [answers.UNFINISHED, grounded]), TOKENS + 3 * SEARCH
    yield "chunks, cut", served(stream, [answers.UNFINISHED]), REFUSED
    yield "chunks of tool rounds", served(lambda: stream(tools=[clock]), *([one] for one in rounds)), REFUSED
    yield "interaction", served(interact, answers.STEPS), TOKENS
    yield "interaction, cut", served(interact, answers.STEPS[:2]), REFUSED
    turn = genai.types.LiveServerMessage.model_validate(answers.TURN)  # the SDK's own type, without its WebSocket
    yield "Live turn", [turn], TOKENS
    yield "Live turns", [turn, turn], REFUSED


def _cohere(url):
    client = cohere.ClientV2(api_key="local", base_url=url)
    yield "chat", served(lambda: client.chat(**ASK), answers.COHERE), TOKENS
    lost = answers.COHERE | {"usage": {"billed_units": {"output_tokens": 200}}}
    yield "chat without an input count", served(lambda: client.chat(**ASK), lost), REFUSED
    yield "events", served(lambda: list(client.chat_stream(**ASK)), answers.COHERE_EVENTS), TOKENS
    yield "events, cut", served(lambda: list(client.chat_stream(**ASK)), answers.COHERE_EVENTS[:1]), REFUSED


def _dumped(value):
    return [_dumped(one) for one in value] if isinstance(value, list) else value.model_dump(warnings=False)


def check():
    """Yield a description of each wrong result."""
    count = 0
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        for sdk in (_openai, _anthropic, _gemini, _cohere):
            for name, returned, right in sdk(f"http://127.0.0.1:{server.server_port}"):
                count += 1
                for form, reported in (("object", returned), ("dictionary", _dumped(returned))):
                    if (found := amount(reported, PRICES)) != right:
                        yield f"{sdk.__name__[1:]}, {name}, as {form}: {found} instead of {right}"
        server.shutdown()
    sys.stdout.write(f"SDKs: {count} cases, each as object and as dictionary\n")
