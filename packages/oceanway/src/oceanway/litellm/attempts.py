"""Follows each of a request's attempts at a provider, and decides whether it is billed, released or reviewed."""

import json
import re
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, Final, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.litellm.deployments import Deployment
from oceanway.litellm.requests import Refusal
from oceanway.litellm.spool import ProviderCall
from oceanway.usage.providers.members import items, member
from oceanway.usage.providers.responses import usage_of

_LAST_EVENTS: Final = frozenset({"response.completed", "response.incomplete", "response.failed"})
_MESSAGE_EVENTS: Final = frozenset({"message_start", "message_delta", "message_stop"})
_WITHOUT_OUTPUT: Final = (
    *(*_MESSAGE_EVENTS, "content_block_start", "content_block_stop", "ping", "keepalive", "error", "response.failed"),
    *(f"response.{one}" for one in ("created", "queued", "in_progress", "output_item.added", "content_part.added")),
)
_NOT_CONNECTED: Final = frozenset({"ConnectError", "ConnectTimeout", "PoolTimeout", "ClientConnectorError"})
_RUST_NOT_CONNECTED: Final = "could not reach the provider: "
"""LiteLLM calls Claude on `/v1/messages` from Rust, whose network errors differ only in their text."""
_PROMPT_COUNTS: Final = (
    *("prompt_tokens", "input_tokens", "promptTokenCount"),
    *("cache_read_input_tokens", "cache_creation_input_tokens"),
)
_SENT_COUNTS: Final = {  # the JSON members and headers in which providers send them
    "prompt": re.compile(rb'(?i)["-]((input|prompt|total)[\w-]*(tokens?|count)|token_count)"\s*:\s*"?\d'),
    "reasoning": re.compile(rb'(?i)"(reasoning|thinking|thoughts)_?token\w*"\s*:\s*\d'),
}


@dataclass(eq=False)
class Attempt:
    """One call of a deployment. A retry or fallback is another one.

    Attributes:
        report: takes the call once its result is known.
        call_types: LiteLLM translates between APIs by calling itself, and those calls are one attempt.
        earlier_error: the error that was being handled when the attempt began.
        is_sent: whether LiteLLM began a request to the provider.
        has_answered: whether any of its output went on to the caller.
        has_failed: whether its stream ended in an error.
        is_whole: whether the provider answered in one piece, be it for a stream that LiteLLM simulates.
        awaits_count: whether Gemini has sent output that it has not counted yet.
        grounding: what Gemini's events say about its searches.
        streams: LiteLLM's wrappers of the provider's chat stream.
        has_own_events: whether the provider's events are seen before LiteLLM translates them.
        sent_counts: the kinds of count in the provider's own answer, or None if only LiteLLM's version was seen.
    """

    call: ProviderCall
    deployment: Deployment
    report: Callable[[ProviderCall], None]
    call_types: set[str]
    earlier_error: BaseException | None = None
    is_sent: bool = False
    has_answered: bool = False
    is_finished: bool = False
    has_failed: bool = False
    is_whole: bool = False
    awaits_count: bool = False
    grounding: list[object] = field(default_factory=list[object])
    service_tier: object = None
    streams: list[Any] = field(default_factory=list[Any])
    has_own_events: bool = False
    sent_counts: set[str] | None = None
    _response: object = None
    _events: list[object] = field(default_factory=list[object])
    _line: bytes = b""
    _gemini_answer: bytes = b""
    _candidates: dict[object, bool] = field(default_factory=dict[object, bool])  # whether each has finished

    @property
    def is_cut_short(self) -> bool:
        """Whether Gemini has left a candidate unfinished."""
        return not all(self._candidates.values())

    @property
    def has_candidates(self) -> bool:
        """Whether the stream is Gemini's."""
        return bool(self._candidates)

    @property
    def is_broken(self) -> bool:
        """Whether the stream failed, or lacks the closing event that its API always has."""
        events = self.final_events()
        if events and isinstance(events, list):  # LiteLLM can stop reading before `message_stop`
            kinds = [member(one, "type") for one in cast("list[object]", events)]
            return self.has_failed or "message_delta" not in kinds
        return self.has_failed or self.is_cut_short or (self.has_own_events and not events)

    def finish(self) -> None:
        """Report the call, once. One that has answered is billed or listed."""
        if not self.is_finished:
            self.is_finished = True
            if self.has_answered and self.call.usage is None:
                self.call.review = self.call.review or "the call was answered, but the provider's count was not seen"
            self.call.is_unanswered = self.call.usage is None and not self.has_answered
            self.report(self.call)

    def see_answer(self, headers: Mapping[str, str], body: bytes) -> None:
        """Note which counts a provider has sent. LiteLLM fills in the others with its own tokenizer."""
        text = json.dumps({name: value for name, value in headers.items() if name.endswith("count")}).encode() + body
        self._gemini_answer = body if self.sent_counts is None and b'"usageMetadata"' in body else b""
        self.service_tier = headers.get("x-gemini-service-tier")
        self.sent_counts = {
            *(self.sent_counts or ()),
            *(kind for kind, one in _SENT_COUNTS.items() if one.search(text)),
        }

    def see_response_event(self, event: Mapping[str, Any]) -> None:
        """Keep the ID and the last event that a provider's Responses API sends."""
        self.has_own_events = True
        self._see_id(event.get("response"))
        if event.get("type") in _LAST_EVENTS:
            self._response = deepcopy(event.get("response"))
            self.has_failed = event["type"] == "response.failed"

    def see_chat_event(self, event: Mapping[str, Any]) -> None:
        """Keep the service tier, which LiteLLM drops from the chunks of OpenRouter and others."""
        self.service_tier = member(event, "service_tier") or self.service_tier

    def see_gemini_event(self, event: Mapping[str, Any]) -> None:
        """Note what Gemini has finished and counted. LiteLLM gives every chunk the finish reason `stop`."""
        is_blocked = bool(member(event.get("promptFeedback"), "blockReason"))
        if is_blocked or not (self._candidates or event.get("candidates")):
            self._candidates = {0: is_blocked}
        for one in items(event, "candidates"):
            index, parts = member(one, "index") or 0, items(member(one, "content"), "parts")
            was_finished = self._candidates.get(index) and not any(member(part, "text") for part in parts)
            self._candidates[index] = bool(member(one, "finishReason") or was_finished)
            self.awaits_count |= any(member(part, "text") != "" and not member(part, "thought") for part in parts)
            self.grounding += filter(None, [member(one, "groundingMetadata")])
            is_blocked |= member(one, "finishReason") not in (None, "STOP", "MAX_TOKENS")
        if member(event.get("usageMetadata"), "promptTokenCount" if is_blocked else "candidatesTokenCount"):
            self.awaits_count = False  # Gemini need not count output that it has blocked

    def see_message_event(self, event: Mapping[str, Any]) -> None:
        """Keep the events with usage that a provider's Messages API sends. Translation drops the service tier."""
        self.has_own_events = True
        if event.get("type") in _MESSAGE_EVENTS:
            self._response = [*cast("list[object]", self._response or []), deepcopy(event)]

    def see(self, chunk: object, *, is_relayed: bool) -> None:
        """Note whether a chunk gives the caller output, and keep what one of the Messages API says about usage."""
        events = [chunk]
        if isinstance(chunk, bytes | str):
            events.clear()
            *lines, self._line = (self._line + (chunk.encode() if isinstance(chunk, str) else chunk)).split(b"\n")
            for line in lines:
                if line.startswith(b"data:") and (b'"message_' in line or not self.has_answered):
                    with suppress(ValueError):
                        events.append(json.loads(line[5:]))
        self.has_answered = self.has_answered or (is_relayed and any(map(_has_output, events)))
        self._events += [event for event in events if member(event, "type") in _MESSAGE_EVENTS]

    def _see_id(self, response: object) -> None:
        self.call.response_id = _providers_id(str(member(response, "id") or "")) or self.call.response_id

    def break_off(self, reason: str, usages: list[object]) -> None:
        """List the call with its counts so far. They are only text, so that no decision bills them as the total."""
        counts = dict(re.findall(r'"(\w+)": ([1-9]\d*)[,}]', json.dumps(usages, default=_plain)))
        so_far = " ".join(f"{name}={count}" for name, count in counts.items())
        self.call.review = f"{reason}; counted so far {so_far}" if counts else reason

    def final_events(self) -> object:
        """The provider's own response or message events, if it sent any. Translated ones can hold a guess."""
        return self._response if self.has_own_events or self.streams else self._events

    def read_whole(self, response: object) -> None:
        """Take the usage from a whole answer. Of one that Gemini has blocked, LiteLLM drops the tier and searches."""
        self.is_whole = self.has_answered = True
        reasons = [member(one, "finish_reason") for one in items(response, "choices")]
        if self._gemini_answer and "content_filter" in reasons:
            response = json.loads(self._gemini_answer) | {"service_tier": self.service_tier}
        self.read(response)

    def read(self, response: object) -> None:
        """Take the usage from a response or from stream events. LiteLLM writes 0 where the provider sent no count."""
        events = cast("list[object]", response) if isinstance(response, list) else []
        whole = member(events[0], "message") if events else cast("object", response)
        first = member(whole, "usage")
        if not events or self.has_own_events or any(member(first, name) for name in _PROMPT_COUNTS):
            self._see_id(whole)  # any other `message_start` is LiteLLM's, with an ID that the provider does not know
        try:
            usage = json.loads(json.dumps(usage_of(events or whole), default=_plain))
        except (InvalidValue, TypeError, ValueError) as error:
            usages = [first, *(member(one, "usage") for one in events)] if events else []
            reason = "the stream has no final count" if events else f"the provider's usage cannot be read: {error}"
            self.break_off(reason, usages)
            return
        sent = _SENT_COUNTS.keys() if self.sent_counts is None else self.sent_counts
        if "prompt" not in sent or not any(member(usage, name) for name in _PROMPT_COUNTS):
            self.call.review = "the provider sent no token count"
            return
        for details in (usage.get("completion_tokens_details"), usage.get("output_tokens_details")):
            if "reasoning" not in sent and member(details, "reasoning_tokens"):  # they stay in the output tokens
                details.update(reasoning_tokens=0, text_tokens=0)
        counted = json.dumps(usage)
        tools = {unit: n for unit, n in self.deployment.own_tools.items() if not re.search(rf'"{unit}": \d', counted)}
        self.call.usage = usage | tools
        if self.has_failed:
            self.call.review = "the stream failed, but has the provider's final count"
        model = member(whole, "model")
        if isinstance(model, str) and self.deployment.is_other(model):
            self.call.review, self.call.cause = f"{model} answered in place of {self.deployment.model}", "other_model"


@dataclass(eq=False)
class Request:
    """A request to the proxy. After a refusal, its retries and fallbacks are refused too."""

    account: str
    tags: dict[str, str]
    call_type: str
    attempts: list[Attempt] = field(default_factory=list[Attempt])
    refusal: Refusal | None = None
    is_streaming: bool = False
    is_abandoned: bool = False  # the plug-in has stopped reading the stream
    hides_usage: bool = False  # only the plug-in has asked for the stream's count


def was_not_served(error: BaseException | None, attempt: Attempt) -> bool:
    """Whether an error proves that the provider did no work: it answered with an error, or was never reached."""
    return not attempt.is_sent or any(map(_shows_no_work, _causes(error, attempt.earlier_error)))


def _shows_no_work(error: BaseException) -> bool:
    names = {one.__name__ for one in type(error).__mro__}
    if "RustUpstreamError" in names:  # also for a successful answer that cannot be read
        return error.args[0] >= HTTPStatus.BAD_REQUEST
    if type(error) is RuntimeError:
        return str(error).startswith(_RUST_NOT_CONNECTED)
    is_mapped = type(error).__module__ == "litellm.exceptions"  # these have a status even without a response
    return bool(names & _NOT_CONNECTED or (names & {"APIStatusError", "HTTPStatusError"} and not is_mapped))


def is_only_usage(chunk: Any) -> bool:  # noqa: ANN401 - LiteLLM's types are not available
    """Whether a chat chunk has a count and nothing else."""
    if not member(chunk, "usage"):
        return False
    return not any(one.finish_reason or any(one.delta.model_dump().values()) for one in chunk.choices)


def _has_output(event: object) -> bool:
    """Whether an event has text, reasoning or a tool call. One of an unknown type counts."""
    if (kind := member(event, "type")) in _WITHOUT_OUTPUT:
        return False
    deltas = [member(one, "delta") for one in ([event] if kind else items(event, "choices"))]
    for delta in json.loads(json.dumps(deltas, default=_plain)):
        parts = cast("dict[str, object]", delta) if isinstance(delta, dict) else {"text": delta != ""}
        if any(value for name, value in parts.items() if name not in {"role", "type"}):
            return True
    return False


def _providers_id(response_id: str) -> str:
    """LiteLLM wraps the IDs of the Responses API, and the provider's log has only the inner one."""
    with suppress(ValueError):
        if (text := b64decode(response_id.removeprefix("resp_")).decode()).startswith("litellm:"):
            return text.partition(";response_id:")[2] or response_id
    return response_id


def _plain(value: Any) -> object:  # noqa: ANN401 - any of LiteLLM's models
    if hasattr(value, "model_dump"):
        return value.model_dump(exclude_none=True)
    return str(value)


def _causes(error: BaseException | None, last: BaseException | None) -> Iterator[BaseException]:
    """An error and those that led to it, without `last` and its own."""
    seen = {id(last)}
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__
