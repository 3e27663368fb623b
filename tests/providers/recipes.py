"""The manual's recipes, run as its pages have them on the real SDKs, bill what the provider charges."""

import asyncio
import sys
from contextlib import contextmanager
from decimal import Decimal
from http.server import ThreadingHTTPServer
from threading import Thread
from types import SimpleNamespace
from unittest.mock import patch

import anthropic
import openai
from google import genai

from oceanway.client import AsyncClient, Client, InvalidRequest
from packages.oceanway.tests.kit.recipes import recipes, tutorial
from tests.providers import answers
from tests.providers.billing import amount
from tests.providers.sdks import ASK, PRICES, SEARCH, TOKENS, UPCOMING, Provider

FLEX = {"input_tokens__flex": Decimal("0.5"), "output_tokens__flex": Decimal(5), "web_search_requests__flex": SEARCH}


@contextmanager
def _billed(kind):
    """A client whose `meter` is real, and whose bills go to a list instead of a server."""
    client, bills = kind("http://127.0.0.1", "local"), []

    def close_run(_run, usage=None, **_):
        if (total := amount(usage, PRICES | FLEX)) is None:
            raise InvalidRequest("usage: refused")
        bills.append(total)

    with (
        patch.object(client, "admit", return_value=SimpleNamespace(id="call", outcome=None)),
        patch.object(client, "close_run", side_effect=close_run),
    ):
        yield client, bills


async def _streams(url):
    chunks, options = recipes()["provider_chunks"], {"base_url": url, "api_key": "local", "max_retries": 0}
    gpt, claude = openai.AsyncOpenAI(**options), anthropic.AsyncAnthropic(**options)
    gemini = genai.Client(api_key="local", vertexai=False, http_options={"base_url": url})

    async def generate():
        async for chunk in await gemini.aio.models.generate_content_stream(model="m", contents="q"):
            yield chunk

    grounded = answers.content(groundingMetadata={"webSearchQueries": ["a"]})
    found = []
    for name, start, events, whole in (
        ("chat", lambda: chunks(gpt.chat.completions, **ASK), answers.chat_chunks(), TOKENS),
        ("responses", lambda: chunks(gpt.responses, model="m", input="q"), answers.RESPONSE_EVENTS, TOKENS + SEARCH),
        ("messages", lambda: chunks(claude.messages, **ASK, max_tokens=9), answers.MESSAGE_EVENTS, TOKENS),
        ("Gemini", generate, [answers.UNFINISHED, grounded], TOKENS + SEARCH),
    ):
        for stop in None, len(events), 1:
            UPCOMING.append(events)
            with _billed(AsyncClient) as (client, bills):
                response = await recipes()["respond"](client, "acme", start(), 5000)
                await _read(response, stop)
            found.append((f"{name}, hang-up after event {stop}", sum(bills), whole))
    return found


async def _read(response, stop):
    sent, gone = [], asyncio.Event()

    async def send(message):
        sent.append(message)
        if len(sent) - 1 == stop:
            gone.set()
        await asyncio.sleep(0)

    async def receive():
        await gone.wait()
        return {"type": "http.disconnect"}

    await response({"type": "http"}, receive, send)


def _responses(url):
    options = {"base_url": url, "api_key": "local", "max_retries": 0}
    gpt, claude = openai.OpenAI(**options), anthropic.Anthropic(**options)
    flex = {"service_tier": "flex"}
    for name, ask, answer, right in (
        ("flex chat", lambda: gpt.chat.completions.create(**ASK), answers.chat() | flex, TOKENS // 2),
        ("search", lambda: gpt.responses.create(model="m"), answers.response(answers.SEARCH), TOKENS + SEARCH),
        ("message", lambda: claude.messages.create(**ASK, max_tokens=9), answers.MESSAGE, TOKENS + 2 * SEARCH),
    ):
        UPCOMING.extend([answer] * 4)
        with _billed(Client) as (client, bills):
            tutorial(client, ask())
        yield f"tutorial, {name}", sum(bills), right
        replies = iter([["a"], ["b"], []])
        with _billed(Client) as (client, bills):
            recipes()["run_tools"](client, "acme", lambda _: ask(), lambda _: next(replies), [])  # noqa: B023
        yield f"three tool rounds, {name}", sum(bills), 3 * right


def check():
    """Yield a description of each wrong result."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        cases = [*asyncio.run(_streams(url)), *_responses(url)]
        server.shutdown()
    yield from (f"recipe, {name}: {found} instead of {right}" for name, found, right in cases if found != right)
    sys.stdout.write(f"Recipes: {len(cases)} cases\n")
