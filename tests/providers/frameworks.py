"""What the real agent frameworks make of a provider's answer costs what that answer does, or is refused."""

import asyncio
import sys
from decimal import Decimal
from http.server import ThreadingHTTPServer
from threading import Thread

import agents
import openai
from langchain_anthropic import ChatAnthropic
from langchain_google_genai import ChatGoogleGenerativeAI
from langchain_openai import ChatOpenAI
from pydantic_ai import Agent
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.google import GoogleModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.google import GoogleProvider
from pydantic_ai.providers.openai import OpenAIProvider

from oceanway.client.operations import read_usage
from tests.providers import answers, sdks
from tests.providers.billing import amount
from tests.providers.sdks import IMAGE, REFUSED, SEARCH, TOKENS, Provider, served

_MORE = {"cached_input_tokens": "0.1", "cache_write_tokens": 2, "cache_write_1h_tokens": 3, "reasoning_tokens": 11}
_MORE |= {"cache_write_12h_tokens": 4, "output_audio_tokens": 30}
_MORE |= {"input_tokens__priority": 2, "output_tokens__priority": 20, "input_tokens__us": 3, "output_tokens__us": 30}
_MORE |= {"input_audio_tokens": 5, "input_tokens__flex": "0.5", "output_tokens__flex": 5}
PRICES = sdks.PRICES | {unit: Decimal(price) for unit, price in _MORE.items()}
THOUGHTS = 50
"""What Gemini's thinking costs above other output."""

_SAID = {"id": "m", "type": "message", "role": "assistant", "status": "completed"}
_SAID |= {"content": [{"type": "output_text", "text": "a", "annotations": []}]}
_CALLED = {"id": "f", "type": "function_call", "call_id": "c", "name": "clock", "arguments": "{}"}
_SEARCHES = [answers.SEARCH | {"id": name} for name in "st"]
_DETAILS = {"input_tokens_details": {"cached_tokens": 500, "cache_write_tokens": 100}}
_DETAILS |= {"output_tokens_details": {"reasoning_tokens": 30}}
_WRITES = {"ephemeral_5m_input_tokens": 100, "ephemeral_1h_input_tokens": 200}
_WRITTEN = answers.USAGE | {"cache_creation_input_tokens": 300, "cache_creation": _WRITES}
_SEARCH_BLOCK = {"type": "server_tool_use", "id": "s", "name": "web_search", "input": {}}
_SEARCH_EVENTS = [
    answers.MESSAGE_EVENTS[0],
    {"type": "content_block_start", "index": 0, "content_block": _SEARCH_BLOCK},
    {"type": "content_block_stop", "index": 0},
    answers.MESSAGE_EVENTS[3] | {"usage": answers.USAGE | {"server_tool_use": {"web_search_requests": 1}}},
    answers.MESSAGE_EVENTS[4],
]
_GROUNDED = answers.content(groundingMetadata={"webSearchQueries": ["a", "b"]})
_RETRIEVED = _GROUNDED["usageMetadata"] | {"toolUsePromptTokenCount": 4000, "totalTokenCount": 5200}
_PAINTED = answers.content({"inlineData": {"mimeType": "image/png", "data": "AA=="}})
_PIXELS = {"promptTokenCount": 1000, "candidatesTokenCount": 200, "totalTokenCount": 1200}
_PIXELS |= {"candidatesTokensDetails": [{"modality": "IMAGE", "tokenCount": 200}]}


def response(*output, **usage):
    """OpenAI's response, with the fields that the frameworks need."""
    found = answers.response(*output) | {"created_at": 1, "model": "gpt-6.1-sol"}
    return found | {"usage": found["usage"] | {"output_tokens_details": {"reasoning_tokens": 0}} | usage}


SAYS, CALLS = response(_SAID), response(_CALLED)
_RESPONSES = [
    ("cache and reasoning", [response(_SAID, **_DETAILS)], TOKENS - 450 + 100 + 30),
    ("searches", [response(*_SEARCHES, _SAID)], TOKENS + 2 * SEARCH),
]
_FLEX = "flex", [SAYS | {"service_tier": "flex"}], TOKENS // 2
_ROUNDS = "two rounds", [response(_SEARCHES[0], _CALLED), SAYS], 2 * TOKENS + SEARCH
_UNCOUNTED = "no count", [SAYS | {"usage": None}], REFUSED
_AUDIO = "audio", [answers.chat(prompt_tokens_details={"audio_tokens": 100})], TOKENS + 400
_MESSAGES = [
    ("searches", [answers.MESSAGE], TOKENS + 2 * SEARCH),
    ("cache writes", [answers.MESSAGE | {"usage": _WRITTEN}], TOKENS + 200 + 600),
]

_TWELVE_HOURS = {"cached_tokens": 0, "cache_write_tokens": 900}
_TWELVE_HOURS |= {"cache_write_tokens_details": {"ttl_12h_tokens": 900, "ttl_30m_tokens": 0}}
_KEPT = response(_SAID, input_tokens_details=_TWELVE_HOURS)
_KEPT_CALL = response(_CALLED, input_tokens_details=_TWELVE_HOURS)
_PRIORITY = answers.MESSAGE | {"usage": answers.USAGE | {"service_tier": "priority"}}
_IN_US = answers.MESSAGE | {"usage": answers.USAGE | {"inference_geo": "us"}}
_TEXT = {"promptTokenCount": 1000, "candidatesTokenCount": 200, "totalTokenCount": 1200}
_HEARD = answers.content() | {
    "usageMetadata": _TEXT | {"promptTokensDetails": [{"modality": "AUDIO", "tokenCount": 900}]}
}
_VOICE = {"usageMetadata": _TEXT | {"candidatesTokensDetails": [{"modality": "AUDIO", "tokenCount": 200}]}}
_SPOKEN = answers.content({"inlineData": {"mimeType": "audio/L16;rate=24000", "data": "AAA="}}) | _VOICE
_URGENT = answers.content() | {"usageMetadata": _TEXT | {"trafficType": "ON_DEMAND_PRIORITY"}}
_CLOCK = {"id": "c", "type": "function", "function": {"name": "clock", "arguments": "{}"}}
_CHAT_CALL = {"index": 0, "finish_reason": "tool_calls", "message": {"role": "assistant", "tool_calls": [_CLOCK]}}


def _no_sign(name, answer, ordinary=TOKENS):
    """A price that the manual lists as dropped. If a framework begins to show it, the manual must change."""
    return f"no sign of {name}", [answer], ordinary


def clock() -> str:
    """Tell the time."""
    return "noon"


def _pydantic_ai(url):
    options = {"base_url": url, "api_key": "local"}
    gemini = [
        ("searches", [_GROUNDED | {"usageMetadata": _RETRIEVED}], TOKENS + THOUGHTS + 2 * SEARCH),
        ("image", [answers.content() | {"usageMetadata": _PIXELS}], IMAGE),
        ("audio input", [_HEARD], TOKENS + 3600),
        ("audio output", [answers.content() | _VOICE], TOKENS + 4000),
        ("traffic type", [_URGENT], 2 * TOKENS),
    ]
    loop = asyncio.new_event_loop()
    for model, cases in (
        (
            OpenAIResponsesModel("gpt-6.1-sol", provider=OpenAIProvider(**options)),
            [*_RESPONSES, _FLEX, _ROUNDS, _UNCOUNTED, _no_sign("12 hours", _KEPT, TOKENS + 900)],
        ),
        (OpenAIChatModel("m", provider=OpenAIProvider(**options)), [_AUDIO]),
        (
            AnthropicModel("claude-sonnet-5-5", provider=AnthropicProvider(**options)),
            [*_MESSAGES, _no_sign("priority", _PRIORITY), _no_sign("the region", _IN_US)],
        ),
        (GoogleModel("gemini-3-flash-preview", provider=GoogleProvider(**options)), gemini),
    ):
        agent = Agent(model, tools=[clock], model_settings={"max_tokens": 9, "timeout": 60})
        for name, given, right in cases:
            result = served(lambda: loop.run_until_complete(agent.run("q")), *given)  # noqa: B023
            yield f"{model.system}, {name}, the result", result, right
            if len(given) == 1:
                yield f"{model.system}, {name}, the response", result.response, right
            if name not in {"flex", "traffic type"}:
                yield f"{model.system}, {name}, the sum", {"usage": result.usage}, right
                yield f"{model.system}, {name}, the usage", result.usage, right if len(given) == 1 else REFUSED


def _openai_agents(url):
    agents.set_tracing_disabled(True)
    client, loop = openai.AsyncOpenAI(base_url=url, api_key="local", max_retries=0), asyncio.new_event_loop()
    kept = [("12 hours", [_KEPT], TOKENS + 2700), ("12 hours, twice", [_KEPT_CALL, _KEPT], 2 * (TOKENS + 2700))]
    (heard,) = _AUDIO[1]
    twice = "audio, twice", [heard | {"choices": [_CHAT_CALL]}, heard], 2 * _AUDIO[2]
    for kind, is_raw, cases in (
        (agents.OpenAIResponsesModel, False, [*_RESPONSES, _ROUNDS, _UNCOUNTED, *kept, _no_sign("flex", *_FLEX[1])]),
        (agents.OpenAIChatCompletionsModel, True, [_AUDIO, twice]),
        (agents.OpenAIChatCompletionsModel, False, [_no_sign("audio", heard)]),
    ):
        settings = agents.ModelSettings(preserve_raw_usage=is_raw)
        agent = agents.Agent("a", model=kind("m", client), tools=[agents.function_tool(clock)], model_settings=settings)
        for name, given, right in cases:
            result = served(lambda: loop.run_until_complete(agents.Runner.run(agent, "q")), *given)  # noqa: B023
            yield f"{name}, the result", result, right
            if len(given) == 1:
                yield f"{name}, the response", result.raw_responses[0], right
            if name == "cache and reasoning":
                yield f"{name}, the usage", result.context_wrapper.usage, right


def _langchain(url):
    options = {"base_url": url, "api_key": "local", "max_retries": 0}
    gpt = ChatOpenAI(model="gpt-6.1-sol", use_responses_api=True, **options)
    claude = ChatAnthropic(model="claude-sonnet-5-5", max_tokens=9, **options)
    gemini = ChatGoogleGenerativeAI(model="gemini-3-flash-preview", **options)
    grounded = "searches", [_GROUNDED], TOKENS + THOUGHTS + 2 * SEARCH
    painted = "image", [_PAINTED | {"usageMetadata": _PIXELS}], REFUSED
    kept = "12 hours", [answers.chat(prompt_tokens_details=_TWELVE_HOURS)], TOKENS + 2700
    spoken = "audio output", [_SPOKEN], REFUSED
    said = "audio output", [answers.chat(completion_tokens_details={"audio_tokens": 200})], TOKENS + 4000
    for model, cases in (
        (gpt, [*_RESPONSES, _FLEX, _no_sign("12 hours", _KEPT, TOKENS + 900)]),
        (ChatOpenAI(model="m", **options), [kept, _AUDIO, said]),
        (claude, [*_MESSAGES, ("priority", [_PRIORITY], 2 * TOKENS), ("region", [_IN_US], 3 * TOKENS)]),
        (gemini, [grounded, painted, spoken, _no_sign("audio input", _HEARD), _no_sign("traffic type", _URGENT)]),
    ):
        for name, given, right in cases:
            yield f"{type(model).__name__}, {name}", served(lambda: model.invoke("q"), *given), right  # noqa: B023
    searched = response(*_SEARCHES)
    events = [
        {"type": "response.created", "response": response() | {"status": "in_progress", "usage": None}},
        *({"type": "response.output_item.done", "output_index": n, "item": one} for n, one in enumerate(_SEARCHES)),
        {"type": "response.completed", "response": searched},
    ]
    started = {"type": "message_start", "message": _PRIORITY | {"content": [], "stop_reason": None}}
    ended = answers.MESSAGE_EVENTS[3] | {"usage": answers.USAGE}
    for model, given, right in (
        (claude, [started, *answers.MESSAGE_EVENTS[1:3], ended], TOKENS),  # no sign of priority
        (gemini, [_SPOKEN], REFUSED),
        (gpt, events, TOKENS + 2 * SEARCH),
        (claude, _SEARCH_EVENTS, TOKENS + SEARCH),
        (gemini, [_GROUNDED], grounded[2]),
    ):
        chunks = served(lambda: list(model.stream("q")), given)  # noqa: B023
        yield f"{type(model).__name__}, chunks", chunks, right
        yield f"{type(model).__name__}, their sum", sum(chunks[1:], chunks[0]), right


def check():
    """Yield a description of each wrong result."""
    count = 0
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        for framework in (_pydantic_ai, _openai_agents, _langchain):
            for name, returned, right in framework(f"http://127.0.0.1:{server.server_port}"):
                count += 1
                found = {amount(returned, PRICES)}
                if right is not REFUSED:
                    found.add(amount(read_usage(returned), PRICES))  # the async client reads twice
                if found != {right}:
                    yield f"{framework.__name__[1:]}, {name}: {found} instead of {right}"
        server.shutdown()
    sys.stdout.write(f"Frameworks: {count} cases\n")
