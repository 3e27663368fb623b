# ruff: noqa: ANN401 - LiteLLM's types are not available
"""LiteLLM's hooks, and the only module that imports it.

Billing uses the hooks around each call of a deployment. LiteLLM's logging callbacks cannot serve: a caller can turn
them off with `no-log`, and they do not tell a provider's counts from LiteLLM's own guesses.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Mapping
from contextlib import suppress
from contextvars import ContextVar
from copy import copy
from datetime import UTC, datetime
from functools import cache, wraps
from importlib import import_module
from typing import Any, Final
from uuid import uuid4

import anyio
from fastapi import HTTPException

from oceanway.client import AsyncClient
from oceanway.contracts.providers.members import member
from oceanway.litellm import requests, settings
from oceanway.litellm.attempts import Attempt, Request, was_not_served
from oceanway.litellm.biller import Biller
from oceanway.litellm.requests import Refusal
from oceanway.litellm.spool import Call
from seapost.errors import InvalidSetting

# By name, because LiteLLM is not installed where the types are checked.
litellm: Any = import_module("litellm")
proxy: Any = import_module("litellm.proxy.proxy_server")
CustomLogger: Any = import_module("litellm.integrations.custom_logger").CustomLogger
ChunkProcessor: Any = import_module("litellm.litellm_core_utils.streaming_chunk_builder_utils").ChunkProcessor
ResponseStream: Any = import_module("litellm.responses.streaming_iterator").BaseResponsesAPIStreamingIterator
MessageStream: Any = import_module("litellm.llms.anthropic.chat.handler").ModelResponseIterator
MASTER_KEY: Final[str] = import_module("litellm.constants").LITELLM_PROXY_MASTER_KEY_ALIAS

GENERATING: Final = frozenset({"acompletion", "aresponses", "anthropic_messages"})
BILLED: Final = GENERATING | {"aembedding"}
FREE: Final = frozenset({"aget_responses", "adelete_responses", "alist_input_items"})
DRAIN_SECONDS_MAX: Final = 600
_ROUTES: Final = {"completion": "acompletion", "embeddings": "aembedding", "embedding": "aembedding"}
_HOOKS: Final = ("async_pre_call_deployment_hook", "async_post_call_failure_deployment_hook")
_END: Final = object()

# A caller can write to a request's metadata, but not to these.
_REQUEST: Final = ContextVar[Request | None]("oceanway_request", default=None)
_ATTEMPT: Final = ContextVar[Attempt | None]("oceanway_attempt", default=None)


@cache
def start() -> Billing:
    """The plug-in of this process. An error here stops the proxy."""
    if not all(hasattr(CustomLogger, name) for name in _HOOKS):
        raise InvalidSetting("oceanway.litellm: this LiteLLM is too old; install seapost[litellm].")
    if proxy.proxy_config.get_config_state().get("assistant_settings"):
        raise InvalidSetting("assistant_settings: remove them; no hook sees the Assistants API, so it would be free.")
    chosen = settings.read(member(getattr(litellm, "callback_settings", None), "oceanway"))
    seconds = chosen.timeout_seconds
    biller = Biller(AsyncClient(timeout_seconds=seconds, retry_seconds=min(seconds, 0.2)), chosen)
    billing = Billing(biller, chosen)
    _watch_streams()
    with suppress(RuntimeError):  # without a running loop, the first request starts it
        biller.start()
        # Listed under `success_callback` by mistake, it would be loaded and never asked.
        asyncio.get_running_loop().call_soon(lambda: billing in litellm.callbacks or litellm.callbacks.append(billing))
    return billing


def _watch_streams() -> None:
    """Show each attempt its provider's stream. Every hook comes after LiteLLM has guessed a missing count."""
    begin_chat, begin_response = litellm.CustomStreamWrapper.__init__, ResponseStream.__init__
    begin_message = MessageStream.__init__

    @wraps(begin_chat)
    def watch_chat(stream: object, *arguments: Any, **options: Any) -> None:
        begin_chat(stream, *arguments, **options)
        if (attempt := _ATTEMPT.get()) and type(stream) is litellm.CustomStreamWrapper:
            attempt.streams.append(stream)

    @wraps(begin_response)
    def watch_response(stream: Any, *arguments: Any, **options: Any) -> None:
        begin_response(stream, *arguments, **options)
        if (attempt := _ATTEMPT.get()) and (reader := copy(stream.responses_api_provider_config)):
            read = reader.transform_streaming_response

            def watch_event(**event: Any) -> object:
                attempt.see_response_event(event["parsed_chunk"])
                return read(**event)

            reader.transform_streaming_response, stream.responses_api_provider_config = watch_event, reader

    @wraps(begin_message)
    def watch_message(stream: Any, *arguments: Any, **options: Any) -> None:
        begin_message(stream, *arguments, **options)
        if attempt := _ATTEMPT.get():
            parse = stream.chunk_parser

            def watch_event(chunk: Mapping[str, Any]) -> object:
                attempt.see_message_event(chunk)
                return parse(chunk)

            stream.chunk_parser = watch_event

    litellm.CustomStreamWrapper.__init__, ResponseStream.__init__ = watch_chat, watch_response
    MessageStream.__init__ = watch_message


class Billing(CustomLogger):
    """Holds funds before each call of a provider, and bills it afterwards."""

    def __init__(self, biller: Biller, chosen: settings.Settings) -> None:
        super().__init__()  # pyright: ignore[reportUnknownMemberType]
        self._biller = biller
        self._settings = chosen

    async def async_pre_call_hook(self, user_api_key_dict: Any, data: Any, call_type: str, **_: Any) -> None:
        """Find the account, and refuse the endpoints that cannot be billed."""
        self._biller.start()
        _REQUEST.set(None)
        _ATTEMPT.set(None)
        call_type = _ROUTES.get(call_type, call_type)
        if call_type in FREE:
            return
        try:
            if call_type not in BILLED or data.get("background"):
                what = "a background response" if call_type in BILLED else call_type
                rule = "use chat completions, responses, messages or embeddings"
                raise Refusal(400, "not_billable", f"{what} cannot be billed; {rule}")
            requests.refuse_overrides(data)
            headers = data.get("proxy_server_request", {}).get("headers", {})
            is_master = user_api_key_dict.api_key == MASTER_KEY and user_api_key_dict.user_role == "proxy_admin"
            account, tags = requests.payer(
                user_api_key_dict,
                headers.get(requests.ACCOUNT_HEADER),
                self._settings.account_from,
                is_master=is_master,
            )
        except Refusal as refusal:
            raise _http_error(refusal) from None
        request = Request(account, tags, call_type)
        _REQUEST.set(request)
        if task := asyncio.current_task():
            logging = data.get("litellm_logging_obj")
            task.add_done_callback(lambda _task: request.is_streaming or self._end(request, logging))

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: Any) -> dict[str, Any] | None:
        """Take the hold, at the prices of the deployment that the router has chosen."""
        request, outer, kind = _REQUEST.get(), _ATTEMPT.get(), getattr(call_type, "value", "")
        if request is None:
            if "proxy_server_request" in kwargs and kind not in FREE:
                raise _stop(Refusal(400, "not_billable", f"{kind} cannot be billed on this endpoint"))
            return None  # the proxy's own call, such as a health check
        if not _is_billed(request, kind):
            return None  # the proxy's own call, such as an embedding for its semantic cache
        if outer and not outer.is_finished and kind not in outer.call_types:
            outer.call_types.add(kind)
        else:
            if request.refusal is None:
                await self._begin(request, kwargs, kind)
            if request.refusal is not None:
                raise _stop(request.refusal)
        if kind == "acompletion" and kwargs.get("stream") and _may_omit_usage(kwargs):
            return kwargs | {"stream_options": (kwargs.get("stream_options") or {}) | {"include_usage": True}}
        return None

    async def _begin(self, request: Request, kwargs: Mapping[str, Any], kind: str) -> None:
        names, output_tokens = _deployment(kwargs)
        call = Call(
            id=f"litellm-{uuid4()}",
            account=request.account,
            price_books=names,
            tags=request.tags,
            occurred_at=datetime.now(UTC),
        )
        attempt = Attempt(call, {kind}, earlier_error=sys.exception())
        request.attempts.append(attempt)  # before the hold, which is released if the caller hangs up meanwhile
        _ATTEMPT.set(attempt)
        try:
            await self._biller.admit(call, requests.limits(kwargs, kind, output_tokens, _kept(kwargs)))
        except Refusal as refusal:
            request.refusal, attempt.is_finished = refusal, True

    def log_pre_api_call(self, *_arguments: Any, **_options: Any) -> None:
        """Note that the provider is being called."""
        if attempt := _ATTEMPT.get():
            attempt.is_sent = True

    async def async_post_call_success_deployment_hook(self, request_data: Any, response: Any, call_type: Any) -> None:
        """Bill a whole response, before a guardrail can change or block it."""
        request, attempt = _REQUEST.get(), _ATTEMPT.get()
        if not request or not attempt or attempt.is_finished or request_data.get("stream"):
            return
        if not _is_billed(request, getattr(call_type, "value", "")):
            return
        is_shell = not attempt.is_sent and attempt is not request.attempts[-1]  # its inner calls are billed
        if not is_shell and (attempt.is_sent or not _is_cache_hit(request_data.get("litellm_logging_obj"))):
            attempt.read(response)
        self._finish(attempt)

    async def async_post_call_failure_deployment_hook(
        self, request_data: Any, exception: Exception, call_type: Any, **_: Any
    ) -> None:
        """Release the hold if the provider did no work. The hook's own copy of the error has lost its causes."""
        del request_data
        request, attempt = _REQUEST.get(), _ATTEMPT.get()
        if request and attempt and not attempt.is_finished and _is_billed(request, getattr(call_type, "value", "")):
            if not was_not_served(sys.exception(), attempt):
                attempt.call.review = f"the call ended in {type(exception).__name__} after it was sent"
            self._finish(attempt)

    async def async_post_call_failure_hook(self, original_exception: Any, **_: Any) -> HTTPException | None:
        """Give the caller the status of a refusal, which the router was not told."""
        request = _REQUEST.get()
        if request is None or (refusal := request.refusal) is None:
            return None
        if request.call_type == "anthropic_messages":  # this route ignores the hook's result
            original_exception.status_code, original_exception.message = refusal.status, str(refusal)
        return _http_error(refusal)

    async def async_post_call_response_headers_hook(self, **_: Any) -> dict[str, str] | None:
        """Name the run in the response."""
        request = _REQUEST.get()
        is_admitted = request and request.attempts and not request.refusal
        return {"x-oceanway-run": request.attempts[-1].call.id} if request and is_admitted else None

    async def async_post_call_streaming_iterator_hook(
        self, response: AsyncIterable[object], request_data: Any, **_: Any
    ) -> AsyncGenerator[object]:
        """Relay a stream. If the caller hangs up, read the rest, because the provider's count comes last."""
        request, chunks = _REQUEST.get(), aiter(response)
        if request is None:
            async for chunk in chunks:
                yield chunk
            return
        request.is_streaming = True
        reading = asyncio.ensure_future(_next(chunks, request))
        try:
            while (chunk := await asyncio.shield(reading)) is not _END:
                yield chunk
                reading = asyncio.ensure_future(_next(chunks, request))
        except (asyncio.CancelledError, GeneratorExit):
            with anyio.move_on_after(DRAIN_SECONDS_MAX, shield=True), suppress(Exception):
                chunk = await reading
                while chunk is not _END:
                    chunk = await _next(chunks, request)
            raise
        finally:
            self._end(request, request_data.get("litellm_logging_obj"))

    def _end(self, request: Request, logging: object) -> None:
        """Decide the attempts that no hook has finished: streams, cache hits and cancelled calls."""
        for attempt in request.attempts:
            if attempt.is_finished:
                continue
            is_last = attempt is request.attempts[-1]
            if attempt.is_sent or (
                is_last and not _is_cache_hit(logging) and (attempt.streams or attempt.final_events())
            ):
                _read_stream(attempt)
            self._finish(attempt)

    def _finish(self, attempt: Attempt) -> None:
        attempt.is_finished = True
        self._biller.finish(attempt.call)


async def _next(chunks: AsyncIterator[object], request: Request) -> object:
    chunk = await anext(chunks, _END)
    if chunk is not _END and request.attempts and request.call_type == "anthropic_messages":
        request.attempts[-1].see(chunk)
    return chunk


def _read_stream(attempt: Attempt) -> None:
    if response := attempt.final_events():
        attempt.read(response)
        return
    if attempt.has_own_events or not attempt.streams:
        attempt.call.review = "the call ended before the provider's count"
        return
    stream = attempt.streams[0]
    counted = [chunk for chunk in stream.chunks if getattr(chunk, "usage", None)]
    attempt.call.response_id = stream.response_id
    if not counted or not (stream.received_finish_reason or stream.intermittent_finish_reason):
        attempt.call.review = "the stream ended without the provider's final count"
        return
    usage = ChunkProcessor(counted).calculate_usage(counted, stream.model, "", count_prompt_tokens=lambda: 0)
    tier = next((named for chunk in reversed(stream.chunks) if (named := getattr(chunk, "service_tier", None))), None)
    attempt.read({"usage": usage, "service_tier": tier})


def _is_billed(request: Request, kind: str) -> bool:
    return kind == request.call_type or {kind, request.call_type} <= GENERATING


def _is_cache_hit(logging: object) -> bool:
    return bool(member(getattr(logging, "caching_details", None), "cache_hit"))


def _may_omit_usage(kwargs: Mapping[str, Any]) -> bool:
    """The proxy asks for a stream's usage by default, but a setting or the caller can decline it."""
    if options := kwargs.get("stream_options"):
        return options.get("include_usage") is not True
    return proxy.general_settings.get("always_include_stream_usage") is False


def _kept(kwargs: Mapping[str, Any]) -> list[str] | None:
    """The chat parameters that `drop_params` leaves in a call, or None if it is off."""
    if not (kwargs.get("drop_params") or litellm.drop_params):
        return None
    with suppress(litellm.BadRequestError):  # an unknown provider
        model, provider, *_ = litellm.get_llm_provider(str(kwargs.get("model")), kwargs.get("custom_llm_provider"))
        return litellm.get_supported_openai_params(model, provider) or []
    return []


def _deployment(kwargs: Mapping[str, Any]) -> tuple[list[str], int | None]:
    """The names that a call's price book can have, in order, and the model's longest answer."""
    model, router = str(kwargs.get("model")), proxy.llm_router
    found = router and router.get_deployment(str(member(kwargs.get("model_info"), "id")))
    if found and found.litellm_params.model != model and "*" not in found.litellm_params.model:
        found = None  # the ID is the caller's
    info = found.model_info if found else None
    names = [member(info, "base_model"), model, model.partition("/")[2], found and found.model_name]
    names = list(dict.fromkeys(str(name) for name in names if name and "*" not in str(name)))
    longest = (member(one, "max_output_tokens") for one in (info, *map(litellm.model_cost.get, names)))
    book = member(info, "oceanway_price_book")
    return [str(book)] if book else names, next((one for one in longest if isinstance(one, int)), None)


def _stop(refusal: Refusal) -> Exception:
    """A 400, because the router would count a 402 or 503 against the deployment, and pause it for every caller."""
    return litellm.BadRequestError(str(refusal), model="", llm_provider="")


def _http_error(refusal: Refusal) -> HTTPException:
    error = HTTPException(refusal.status, str(refusal))
    vars(error)["type"] = refusal.kind
    return error
