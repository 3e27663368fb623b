# ruff: noqa: ANN401 - LiteLLM's types are not available
"""Shows each attempt what its provider has sent. Every hook comes after LiteLLM has guessed a missing count."""

from collections.abc import Callable, Mapping
from contextvars import ContextVar
from copy import copy
from functools import wraps
from importlib import import_module
from inspect import iscoroutinefunction
from typing import Any, Final

from oceanway.litellm.attempts import Attempt, was_not_served
from oceanway.usage.providers.members import as_dict, member

litellm: Any = import_module("litellm")
ChunkProcessor: Any = import_module("litellm.litellm_core_utils.streaming_chunk_builder_utils").ChunkProcessor
ResponseStream: Any = import_module("litellm.responses.streaming_iterator").BaseResponsesAPIStreamingIterator
SimulatedResponseStream: Any = import_module("litellm.responses.streaming_iterator").MockResponsesAPIStreamingIterator
ChatStream: Any = import_module("litellm.llms.base_llm.base_model_iterator").BaseModelResponseIterator
MessageStream: Any = import_module("litellm.llms.anthropic.chat.handler").ModelResponseIterator
gemini: Any = import_module("litellm.llms.vertex_ai.gemini.vertex_and_google_ai_studio_gemini")
HttpClient: Any = import_module("litellm.llms.custom_httpx.http_handler").AsyncHTTPHandler
hidden_params: Any = import_module("litellm.litellm_core_utils.hidden_params").get_hidden_params

ATTEMPT: Final = ContextVar[Attempt | None]("oceanway_attempt", default=None)


def watch_answers() -> None:
    """Watch the whole answers that LiteLLM fetches itself. It leaves the counts from OpenAI's SDK as they are."""
    post = HttpClient.post

    @wraps(post)
    async def watch_post(*arguments: Any, **options: Any) -> object:
        answer, attempt = await post(*arguments, **options), ATTEMPT.get()
        if attempt and attempt.is_sent and not attempt.is_finished and not options.get("stream") and answer.is_closed:
            attempt.see_answer(answer.headers, answer.content)
        return answer

    HttpClient.post = watch_post


def _watch_events(stream: Any, see: Callable[[Mapping[str, Any]], None]) -> None:
    parse = stream.chunk_parser

    def watch_event(chunk: Mapping[str, Any]) -> object:
        see(chunk)
        return parse(chunk)

    stream.chunk_parser = watch_event


def _watch_opening(stream: Any, attempt: Attempt) -> None:
    """LiteLLM opens some providers' streams after the call has returned, so no hook sees their refusal."""
    make_call = stream.make_call

    async def watch_call(**options: Any) -> object:
        try:
            opened = await make_call(**options)
        except Exception as error:
            if was_not_served(error, attempt):
                attempt.finish()
            raise
        if isinstance(opened, gemini.ModelResponseIterator):
            _watch_events(opened, attempt.see_gemini_event)
        return opened

    if iscoroutinefunction(make_call):
        stream.make_call = watch_call


def _watch_errors() -> None:
    read_chat = litellm.CustomStreamWrapper.__anext__

    @wraps(read_chat)
    async def watch_chunk(stream: Any) -> object:
        try:
            return await read_chat(stream)
        except StopAsyncIteration:
            raise
        except Exception:  # a fallback or a translation can hide it from the hooks
            stream.oceanway_has_failed = True
            raise

    litellm.CustomStreamWrapper.__anext__ = watch_chunk


def _see_simulated(whole: object) -> None:
    """LiteLLM has fetched a whole answer to make a stream from it, whose chunks can lack parts of the count."""
    if whole and (attempt := ATTEMPT.get()) and attempt.is_sent and not attempt.is_finished:
        attempt.read_whole(whole)


def watch_streams() -> None:
    """Watch the three kinds of stream, and those that LiteLLM simulates."""
    begin_chat, begin_response = litellm.CustomStreamWrapper.__init__, ResponseStream.__init__
    begin_message, begin_simulated = MessageStream.__init__, SimulatedResponseStream.__init__

    @wraps(begin_chat)
    def watch_chat(stream: Any, *arguments: Any, **options: Any) -> None:
        begin_chat(stream, *arguments, **options)
        if (attempt := ATTEMPT.get()) and type(stream) is litellm.CustomStreamWrapper:
            attempt.streams.append(stream)
            _watch_opening(stream, attempt)
            _see_simulated(getattr(stream.completion_stream, "model_response", None))
            if isinstance(stream.completion_stream, ChatStream):
                _watch_events(stream.completion_stream, attempt.see_chat_event)

    @wraps(begin_simulated)
    def watch_simulated(stream: Any, *arguments: Any, **options: Any) -> None:
        begin_simulated(stream, *arguments, **options)
        _see_simulated(stream.completed_response.response)

    @wraps(begin_response)
    def watch_response(stream: Any, *arguments: Any, **options: Any) -> None:
        begin_response(stream, *arguments, **options)
        if (attempt := ATTEMPT.get()) and (reader := copy(stream.responses_api_provider_config)):
            read = reader.transform_streaming_response

            def watch_event(**event: Any) -> object:
                attempt.see_response_event(event["parsed_chunk"])
                return read(**event)

            reader.transform_streaming_response, stream.responses_api_provider_config = watch_event, reader

    @wraps(begin_message)
    def watch_message(stream: Any, *arguments: Any, **options: Any) -> None:
        begin_message(stream, *arguments, **options)
        if attempt := ATTEMPT.get():
            _watch_events(stream, attempt.see_message_event)

    litellm.CustomStreamWrapper.__init__, ResponseStream.__init__ = watch_chat, watch_response
    MessageStream.__init__, SimulatedResponseStream.__init__ = watch_message, watch_simulated
    _watch_errors()


def _add_grounding(usage: Any, grounding: list[object], providers_total: object) -> None:
    """LiteLLM misses the searches of a chunk without the final count, and then adds their results to the prompt."""
    if not member(usage.prompt_tokens_details, "web_search_requests"):
        gemini.VertexGeminiConfig.set_grounding_usage_counters(usage, grounding)
    details = usage.prompt_tokens_details
    has_searched = member(details, "web_search_requests", "google_maps_grounding_requests")
    if has_searched and usage.total_tokens == providers_total:
        usage.prompt_tokens -= member(details, "tool_use_tokens") or 0


def read_stream(attempt: Attempt) -> None:
    """Take the usage from what was seen of a stream."""
    attempt.has_failed |= any(hasattr(one, "oceanway_has_failed") for one in attempt.streams)
    if response := attempt.final_events():
        attempt.read(response)
        return
    if attempt.has_own_events or not attempt.streams:
        attempt.call.review = "the call ended before the provider's count"
        return
    stream = attempt.streams[0]
    counted = [chunk for chunk in stream.chunks if getattr(chunk, "usage", None)]
    attempt.call.response_id = stream.response_id
    is_over = stream.intermittent_finish_reason or attempt.has_candidates
    has_ended = stream.received_finish_reason or (is_over and not attempt.has_failed)
    if attempt.is_cut_short or attempt.awaits_count or not counted or not has_ended:
        attempt.break_off("the stream ended without the provider's final count", [one.usage for one in counted[-1:]])
        return
    merged = ChunkProcessor(counted).calculate_usage(counted, stream.model, "", count_prompt_tokens=lambda: 0)
    final = as_dict(counted[-1].usage) or {}  # the merge drops the provider's total, and the fields it does not know
    if attempt.grounding:
        _add_grounding(merged, attempt.grounding, final.get("total_tokens"))
    usage = final | (as_dict(merged) or {}) | {"total_tokens": max(merged.total_tokens, final.get("total_tokens", 0))}
    tier = next((named for chunk in reversed(stream.chunks) if (named := getattr(chunk, "service_tier", None))), None)
    models = (member(hidden_params(chunk), "provider_response_model") for chunk in reversed(stream.chunks))
    attempt.read(
        {"usage": usage, "service_tier": tier or attempt.service_tier, "model": next(filter(None, models), None)}
    )
