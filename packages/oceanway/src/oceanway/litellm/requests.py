"""Reads who pays for a request to the proxy, and how large it can become."""

import re
from collections.abc import Collection, Mapping, Sequence
from hashlib import sha256
from typing import Any, Final, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers import service_tier
from oceanway.usage.providers.counts import MAPS, SEARCHES
from oceanway.usage.providers.members import items, member

GENERATING: Final = frozenset({"acompletion", "aresponses", "anthropic_messages"})
BILLED: Final = GENERATING | {"aembedding"}
ROUTES: Final = {"completion": "acompletion", "embeddings": "aembedding", "embedding": "aembedding"}
MIRROR: Final = "is_silent_experiment"
FLAGS: Final = frozenset({MIRROR, "internal_call_origin"})
"""The keys in a call's metadata by which LiteLLM marks it as its own."""
ACCOUNT_HEADER: Final = "x-oceanway-account"
INPUT_TOKENS_DEFAULT: Final = 200_000
OUTPUT_TOKENS_DEFAULT: Final = 4_096
MEDIUM_TOKENS: Final = 2_000
"""For an image, or an inline sound or file, whose size in bytes says little about its tokens."""

_PROMPT: Final = ("messages", "input", "system", "instructions", "tools", "functions", "response_format")
_OUTPUT_LIMITS: Final = ("max_tokens", "max_completion_tokens", "max_output_tokens")
_ROUTE_LIMITS: Final = {  # each route's own limits, and the chat parameter that LiteLLM translates each to
    "acompletion": {"max_tokens": "max_tokens", "max_completion_tokens": "max_completion_tokens"},
    "aresponses": {"max_output_tokens": "max_tokens"},
    "anthropic_messages": {"max_tokens": "max_tokens"},
}
_REFERENCES: Final = ("previous_response_id", "conversation", "prompt", "cached_content", "cachedContent")
_TOOLS: Final = {  # how the names of the providers' paid tools begin, without case and underscores
    SEARCHES: ("websearch", "googlesearch", "enterprisewebsearch"),
    MAPS: ("googlemaps",),
    "file_search_requests": ("filesearch",),
    "code_interpreter_sessions": ("codeinterpreter",),
    "image_generation_requests": ("imagegeneration",),
    "advisor_output_tokens": ("advisor",),
}
_BILLED_BY: Final = frozenset({"model", "models", "n", "stream", "stream_options", "background"})
_IDENTITIES: Final = {"key_alias": "key_alias", "team": "team_id", "user": "user_id"}


class Refusal(Exception):
    """A call that must not reach the provider, with the status and type of its error."""

    def __init__(self, status: int, kind: str, message: str) -> None:
        super().__init__(f"OceanWay: {message}")
        self.status = status
        self.kind = kind


def payer(key: object, header: str | None, fields: Sequence[str], *, is_master: bool) -> tuple[str, dict[str, str]]:
    """The account and tags of an authenticated key. Only the holder of the master key can choose the account."""
    if is_master:
        if not header:
            raise Refusal(403, "no_account", f"with the master key, name the account in the header {ACCOUNT_HEADER}")
        return header, {"key": "master"}
    account = next((str(value) for name in fields if (value := getattr(key, name, None))), None)
    if account is None:
        raise Refusal(403, "no_account", f"this key has no {' or '.join(fields)}, so no account pays for it")
    if header and header != account:
        raise Refusal(403, "no_account", f"{ACCOUNT_HEADER}: only the master key can choose an account")
    tags = {tag: str(value) for tag, name in _IDENTITIES.items() if (value := getattr(key, name, None))}
    if token := str(getattr(key, "api_key", None) or ""):  # LiteLLM hashes only keys that start with sk-
        tags["key"] = token if re.fullmatch("[0-9a-f]{64}", token) else sha256(token.encode()).hexdigest()
    return account, tags


def refuse_overrides(request: Mapping[str, Any]) -> None:
    """LiteLLM merges `extra_body` into the provider's request after the price and the reservation are chosen."""
    if request.get("fastest_response"):
        raise Refusal(400, "not_billable", "fastest_response: the slower calls end without a count; name one model")
    if request.get("models"):
        raise Refusal(400, "not_billable", "models: the provider would choose the model and price; name one model")
    _refuse_flags({name: value for name, value in request.items() if name not in {*_PROMPT, "proxy_server_request"}})
    extra: object = request.get("extra_body") or dict[str, object]()
    if not isinstance(extra, dict):
        raise Refusal(400, "not_billable", "extra_body: must be an object")
    if names := sorted(cast("dict[str, object]", extra).keys() & {*_BILLED_BY, *_PROMPT, *_OUTPUT_LIMITS}):
        raise Refusal(400, "not_billable", f"extra_body.{names[0]}: affects the bill; put it at the top of the request")


def _refuse_flags(options: object) -> None:
    """At any depth, because LiteLLM merges members such as `fallbacks` into the call."""
    pending, seen = [options], set[int]()
    while pending:
        if isinstance(value := pending.pop(), dict | list) and id(cast("object", value)) not in seen:
            seen.add(id(cast("object", value)))
            if isinstance(value, dict) and (flags := FLAGS & cast("dict[str, object]", value).keys()):
                raise Refusal(400, "not_billable", f"{min(flags)}: only the proxy can set it")
            pending += cast("Any", value).values() if isinstance(value, dict) else cast("Any", value)


def flags(call: object) -> set[str]:
    """Which of LiteLLM's `FLAGS` a call has. A customer's request cannot set them."""
    return {flag for flag in FLAGS for name in ("metadata", "litellm_metadata") if member(member(call, name), flag)}


def tier(request: Mapping[str, Any], kept: Collection[str] | None = None) -> str:
    """The service tier that a call asks for, as price books name it."""
    asked = {
        name: member(request.get("extra_body"), name) or (request.get(name) if kept is None or name in kept else None)
        for name in ("service_tier", "speed", "inference_geo")
    }
    if asked["service_tier"] == "standard_only":  # Anthropic's
        del asked["service_tier"]
    try:
        return service_tier.read(asked) or "standard"
    except InvalidValue:
        raise Refusal(400, "not_billable", "service_tier: must be the name of a tier, such as flex") from None


def _tools(request: Mapping[str, Any]) -> dict[str, int]:
    """The paid tools that a call turns on, with their uses: one, unless the request allows a number."""
    used = [(member(one, "type") or one, _count(member(one, "max_uses"))) for one in items(request, "tools")]
    if any(member(one, "web_search_options") is not None for one in (request, request.get("extra_body"))):
        used.append(("web_search", 1))
    return {
        unit: uses or 1
        for kind, uses in used
        for name in (cast("dict[str, object]", kind) if isinstance(kind, dict) else [str(kind)])  # Gemini's are keys
        for unit, starts in _TOOLS.items()
        if name.lower().replace("_", "").startswith(starts)
    }


def limits(
    request: Mapping[str, Any],
    route: str,
    model_output_tokens: int | None,
    kept: Collection[str] | None = None,
    model_input_tokens: int | None = None,
) -> dict[str, int]:
    """The estimate for a call: a token for every three bytes of its prompt, its tools, and all the output it allows.

    A prompt that refers to a file or an earlier response can fill the model's context.
    Only a limit that reaches the provider counts. `kept` are the chat parameters that `drop_params` leaves, if set.
    """
    tokens, has_reference = _tokens([request.get(name) for name in _PROMPT])
    has_reference |= any(member(one, *_REFERENCES) for one in (request, request.get("extra_body")))
    context = (model_input_tokens or INPUT_TOKENS_DEFAULT) if has_reference else 0
    found = {"input_tokens": max(8 + tokens, context)} | _tools(request)
    if own := _ROUTE_LIMITS.get(route):
        # Under any name, because translation renames a limit. A deployment's `extra_body` overrides the caller's.
        dropped = str([request.get("additional_drop_params"), request.get("extra_body")])
        sent = () if any(name in dropped for name in _OUTPUT_LIMITS) else tuple(own)
        asked = max((_count(request.get(name)) for name in sent if kept is None or own[name] in kept), default=0)
        found["output_tokens"] = (asked or model_output_tokens or OUTPUT_TOKENS_DEFAULT) * (
            _count(request.get("n")) or 1
        )
    return found


def _count(value: object) -> int:
    """Providers also accept a number as text."""
    try:
        return max(0, int(cast("int", value)))
    except TypeError, ValueError, OverflowError:
        return 0


def _tokens(prompt: object) -> tuple[int, bool]:
    """The size of what a prompt contains, and whether it refers to more."""
    tokens, has_reference, pending = 0, False, [prompt]
    while pending:
        match value := pending.pop():
            case str():
                is_medium = value.startswith("data:") and ";base64," in value[:100]
                tokens += MEDIUM_TOKENS if is_medium else len(value.encode(errors="replace")) // 3 + 1
            case (
                {"type": "item_reference" | "video_url"}
                | {"type": "document", "source": {"type": "url" | "file"}}
                | {"type": "file", "file": {"file_id": str()}}
                | {"type": "input_file", "file_id": str()}
                | {"type": "input_file", "file_url": str()}
            ):
                has_reference = True
            case {"type": "image" | "image_url" | "input_image"}:
                tokens += MEDIUM_TOKENS
            case dict():
                members = cast("dict[str, object]", value)
                if isinstance(members.get("data"), str) and members.keys() & {"media_type", "format"}:
                    tokens += MEDIUM_TOKENS
                else:
                    pending += [*members, *members.values()]
            case list():
                pending += cast("list[object]", value)
            case _:
                tokens += value is not None
    return tokens, has_reference
