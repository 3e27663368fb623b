# ruff: noqa: ANN401 - LiteLLM's types are not available
"""LiteLLM's hooks.

Billing uses the hooks around each call of a deployment. LiteLLM's logging callbacks cannot serve: a caller can turn
them off with `no-log`, and they do not tell a provider's counts from LiteLLM's own guesses.
"""

import asyncio
import sys
from collections.abc import AsyncGenerator, AsyncIterable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from datetime import UTC, datetime
from functools import cache
from importlib import import_module
from typing import Any, Final
from uuid import uuid4

from fastapi import HTTPException

from oceanway.client import AsyncClient
from oceanway.contracts.extras import needs
from oceanway.litellm import relays, requests, settings, watching
from oceanway.litellm.attempts import Attempt, Request, is_only_usage, was_not_served
from oceanway.litellm.biller import Biller
from oceanway.litellm.deployments import Deployment, bare, region_of
from oceanway.litellm.requests import BILLED, GENERATING, ROUTES, Refusal
from oceanway.litellm.spool import ProviderCall
from oceanway.litellm.watching import ATTEMPT
from oceanway.usage.providers.members import member
from seapost.errors import InvalidSetting

# By name, because LiteLLM is not installed where the types are checked.
litellm: Any = import_module("litellm")
proxy: Any = import_module("litellm.proxy.proxy_server")
CustomLogger: Any = import_module("litellm.integrations.custom_logger").CustomLogger
MASTER_KEY: Final[str] = import_module("litellm.constants").LITELLM_PROXY_MASTER_KEY_ALIAS

FREE: Final = frozenset({"aget_responses", "adelete_responses", "alist_input_items"})
_HOOKS: Final = ("async_pre_call_deployment_hook", "async_post_call_failure_deployment_hook")

# A caller can write to a request's metadata, but not to these.
_REQUEST: Final = ContextVar[Request | None]("oceanway_request", default=None)
_IS_FREE: Final = ContextVar[bool]("oceanway_is_free", default=False)


@cache
def start() -> Billing:
    """The plug-in of this process. An error here stops the proxy."""
    if not all(hasattr(CustomLogger, name) for name in _HOOKS):
        raise InvalidSetting(needs("oceanway.litellm: this LiteLLM is too old. The plug-in", "litellm"))
    if proxy.proxy_config.get_config_state().get("assistant_settings"):
        raise InvalidSetting("assistant_settings: remove them; no hook sees the Assistants API, so it would be free.")
    chosen = settings.read(member(getattr(litellm, "callback_settings", None), "oceanway"))
    seconds = chosen.timeout_seconds
    biller = Biller(AsyncClient(timeout_seconds=seconds, retry_seconds=min(seconds, 0.2)), chosen)
    billing = Billing(biller, chosen)
    watching.watch_streams()
    watching.watch_answers()
    relays.install(proxy, _relay)
    with suppress(RuntimeError):  # without a running loop, the first request starts it
        biller.start()
        billing.announcing = asyncio.get_running_loop().create_task(_announce(biller))
        # Listed under `success_callback` by mistake, it would be loaded and never asked.
        asyncio.get_running_loop().call_soon(lambda: billing in litellm.callbacks or litellm.callbacks.append(billing))
    return billing


async def _announce(biller: Biller) -> None:
    while proxy.llm_router is None:  # noqa: ASYNC110 - the proxy loads its callbacks first, and has no event for this
        await asyncio.sleep(0.1)
    for entry in list(proxy.llm_router.model_list):
        params = entry["litellm_params"]
        one = Deployment(params["model"], entry["model_name"], entry.get("model_info"), {}, region=region_of(params))
        is_open = "*" in one.model and not member(one.info, "oceanway_price_book")
        book = "that of the requested model" if is_open else await biller.describe(one.price_books, one.former_books)
        sys.stderr.write(f"OceanWay: the price book of {one.model_name} ({one.model}) is {book}\n")


class Billing(CustomLogger):
    """Reserves funds before each call of a provider, and bills it afterwards."""

    def __init__(self, biller: Biller, chosen: settings.Settings) -> None:
        super().__init__()  # pyright: ignore[reportUnknownMemberType]
        self._biller = biller
        self._settings = chosen
        self.announcing: asyncio.Task[None] | None = None

    async def async_pre_call_hook(self, user_api_key_dict: Any, data: Any, call_type: str, **_: Any) -> None:
        """Find the account, and refuse the endpoints that cannot be billed."""
        self._biller.start()
        call_type = ROUTES.get(call_type, call_type)
        if call_type != "call_mcp_tool":  # a tool can run within a request, whose later calls are still billed
            _REQUEST.set(None)
            ATTEMPT.set(None)
            _IS_FREE.set(call_type in self._settings.free_routes)
        if call_type in FREE or call_type in self._settings.free_routes:
            return
        try:
            if call_type not in BILLED:
                rule = "use chat completions, responses, messages or embeddings, unless it is among the free_routes"
                raise Refusal(400, "not_billable", f"{call_type} cannot be billed; {rule}")
            if data.get("background"):
                raise Refusal(400, "not_billable", "a background response cannot be billed")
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
            task.add_done_callback(lambda _task: request.is_streaming or _end(request, logging))

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: Any) -> dict[str, Any] | None:
        """Reserve funds, at the prices of the deployment that the router has chosen."""
        request, outer, kind = _REQUEST.get(), ATTEMPT.get(), getattr(call_type, "value", "")
        flags = requests.flags(kwargs)
        if requests.MIRROR in flags:  # it runs in a task of its own
            ATTEMPT.set(None)
            _IS_FREE.set(True)
        if flags or _IS_FREE.get():
            return None
        if request is None:
            if "proxy_server_request" in kwargs and kind not in FREE:
                raise _stop(Refusal(400, "not_billable", f"{kind} cannot be billed on this endpoint"))
            return None  # the proxy's own call, such as a health check
        if not _is_billed(request, kind) or _is_side_call(request, outer, kwargs):
            return None  # the proxy's own call, such as an embedding for its semantic cache, or a guardrail's
        if outer and not outer.is_finished and kind not in outer.call_types:
            outer.call_types.add(kind)
        else:
            if request.refusal is None:
                await self._begin(request, kwargs, kind)
            if request.refusal is not None:
                raise _stop(request.refusal)
        options: dict[str, object] = kwargs.get("stream_options") or {}
        if kind == "acompletion" and kwargs.get("stream") and options.get("include_usage") is not True:
            request.hides_usage = request.call_type == kind
            return kwargs | {"stream_options": options | {"include_usage": True}}
        return None

    async def _begin(self, request: Request, kwargs: Mapping[str, Any], kind: str) -> None:
        deployment, kept = _deployment(request, kwargs), _kept(kwargs)
        call = ProviderCall(
            id=f"litellm-{uuid4()}",
            account=request.account,
            price_books=deployment.price_books,
            former_books=deployment.former_books,
            tags=request.tags,
            occurred_at=datetime.now(UTC),
        )
        attempt = Attempt(call, deployment, self._biller.finish, {kind}, earlier_error=sys.exception())
        request.attempts.append(attempt)  # first, so that the reservation is released if the caller hangs up
        ATTEMPT.set(attempt)
        try:
            longest, context = deployment.limit("max_output_tokens"), deployment.limit("max_input_tokens")
            estimate = deployment.own_tools | requests.limits(kwargs, kind, longest, kept, context)
            await self._biller.admit(call, estimate, requests.tier(kwargs, kept))
        except Refusal as refusal:
            request.refusal, attempt.is_finished = refusal, True

    def log_pre_api_call(self, *_arguments: Any, **options: Any) -> None:
        """Note that the provider is being called."""
        if (attempt := ATTEMPT.get()) and not requests.flags(member(options.get("kwargs"), "litellm_params")):
            attempt.is_sent = True

    async def async_post_call_success_deployment_hook(self, request_data: Any, response: Any, call_type: Any) -> None:
        """Bill a whole response, before a guardrail can change or block it."""
        request, attempt = _REQUEST.get(), ATTEMPT.get()
        if not request or not request.attempts or request_data.get("stream"):
            return
        if not _is_billed(request, getattr(call_type, "value", "")) or requests.flags(request_data):
            return
        if not attempt or attempt.is_finished:  # if the context has lost its attempt, that one is still open
            request.attempts[-1].has_answered |= not _is_side_call(request, attempt, request_data)
            return
        is_shell = not attempt.is_sent and attempt is not request.attempts[-1]  # its inner calls are billed
        if not is_shell and (attempt.is_sent or not _is_cache_hit(request_data.get("litellm_logging_obj"))):
            attempt.read_whole(response)
        attempt.finish()

    async def async_post_call_failure_deployment_hook(
        self, request_data: Any, exception: Exception, call_type: Any, **_: Any
    ) -> None:
        """List the call if the provider may have worked."""
        request, attempt = _REQUEST.get(), None if requests.flags(request_data) else ATTEMPT.get()
        if request and attempt and not attempt.is_finished and _is_billed(request, getattr(call_type, "value", "")):
            if not was_not_served(exception, attempt):
                attempt.call.review = f"the call ended in {type(exception).__name__} after it was sent"
            attempt.finish()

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
        self, response: AsyncIterable[object], **_: Any
    ) -> AsyncGenerator[object]:
        """Hide a count that the caller has not asked for. Without any such hook, LiteLLM would skip the relay."""
        request = _REQUEST.get()
        async for chunk in response:
            if not (request and request.hides_usage and is_only_usage(chunk)):
                yield chunk


def _relay(stream: AsyncIterable[object], request_data: Mapping[str, object]) -> relays.Relay | None:
    request = _REQUEST.get()
    return request and relays.Relay(stream, request, lambda: _end(request, request_data.get("litellm_logging_obj")))


def _end(request: Request, logging: object) -> None:
    """Decide the attempts that no hook has finished: streams, cache hits and cancelled calls."""
    for attempt in request.attempts:
        if attempt.is_finished:
            continue
        has_stream = attempt is request.attempts[-1] and (attempt.streams or attempt.has_own_events)
        if _is_cache_hit(logging) and not attempt.is_sent:
            attempt.has_answered = False  # the output was the cache's
        elif not attempt.is_whole and (attempt.is_sent or has_stream):
            watching.read_stream(attempt)
            attempt.call.is_broken = bool(attempt.call.review) and attempt.is_broken and not request.is_abandoned
        attempt.finish()


def _is_billed(request: Request, kind: str) -> bool:
    return kind == request.call_type or {kind, request.call_type} <= GENERATING


def _is_cache_hit(logging: object) -> bool:
    return bool(member(getattr(logging, "caching_details", None), "cache_hit"))


def _is_side_call(request: Request, outer: Attempt | None, kwargs: Mapping[str, Any]) -> bool:
    """Whether a hook of the proxy has made the call: outside the customer's call, and with another model."""
    if "proxy_server_request" in kwargs or (outer and not outer.is_finished):
        return False
    return all(bare(one.deployment.model) != bare(kwargs.get("model")) for one in request.attempts)


def _kept(kwargs: Mapping[str, Any]) -> list[str] | None:
    """The chat parameters that `drop_params` leaves in a call, or None if it is off."""
    if not (kwargs.get("drop_params") or litellm.drop_params):
        return None
    with suppress(litellm.BadRequestError):  # an unknown provider
        model, provider, *_ = litellm.get_llm_provider(str(kwargs.get("model")), kwargs.get("custom_llm_provider"))
        return litellm.get_supported_openai_params(model, provider) or []
    return []


def _deployment(request: Request, kwargs: Mapping[str, Any]) -> Deployment:
    """For MCP and other tools, LiteLLM calls itself with the bare name of the model, and is still in its deployment."""
    model, key, router = str(kwargs.get("model")), member(kwargs.get("model_info"), "id"), proxy.llm_router
    for earlier in (one.deployment for one in reversed(request.attempts)):
        if f"/{earlier.model}".endswith(f"/{model}") and key in (None, member(earlier.info, "id")):
            return earlier
    found = router and router.get_deployment(str(key))
    if found and found.litellm_params.model != model and "*" not in found.litellm_params.model:
        found = None  # the ID is the caller's
    has_list = bool(kwargs.get("models") or member(kwargs.get("extra_body"), "models"))
    name, info, params = (found.model_name, found.model_info, found.litellm_params) if found else (None, None, kwargs)
    return Deployment(model, name, info, litellm.model_cost, has_list, region_of(params))


def _stop(refusal: Refusal) -> Exception:
    """A 400, because the router would count a 402 or 503 against the deployment, and pause it for every caller."""
    return litellm.BadRequestError(str(refusal), model="", llm_provider="")


def _http_error(refusal: Refusal) -> HTTPException:
    error = HTTPException(refusal.status, str(refusal))
    vars(error)["type"] = refusal.kind
    return error
