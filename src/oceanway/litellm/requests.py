"""Reads who pays for a request to the proxy, and how large it can become."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from hashlib import sha256
from typing import Any, Final, cast

ACCOUNT_HEADER: Final = "x-oceanway-account"
OUTPUT_TOKENS_DEFAULT: Final = 4_096
MEDIUM_TOKENS: Final = 2_000
"""For an inline image, sound or file, whose size in bytes says little about its tokens."""

_PROMPT: Final = ("messages", "input", "system", "instructions", "tools", "functions", "response_format")
_OUTPUT_LIMITS: Final = ("max_tokens", "max_completion_tokens", "max_output_tokens")
_ROUTE_LIMITS: Final = {  # each route's own limits, and the chat parameter that LiteLLM translates each to
    "acompletion": {"max_tokens": "max_tokens", "max_completion_tokens": "max_completion_tokens"},
    "aresponses": {"max_output_tokens": "max_tokens"},
    "anthropic_messages": {"max_tokens": "max_tokens"},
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
    """LiteLLM merges `extra_body` into the provider's request after the price and the hold are chosen."""
    if request.get("fastest_response"):
        raise Refusal(400, "not_billable", "fastest_response: the slower calls end without a count; name one model")
    extra: object = request.get("extra_body") or dict[str, object]()
    if not isinstance(extra, dict):
        raise Refusal(400, "not_billable", "extra_body: must be an object")
    if names := sorted(cast("dict[str, object]", extra).keys() & {*_BILLED_BY, *_PROMPT, *_OUTPUT_LIMITS}):
        raise Refusal(400, "not_billable", f"extra_body.{names[0]}: affects the bill; put it at the top of the request")


def limits(
    request: Mapping[str, Any], route: str, model_output_tokens: int | None, kept: Collection[str] | None = None
) -> dict[str, int]:
    """The estimate for a call: a token for every three bytes of its prompt, and all the output that it allows.

    Only a limit that reaches the provider counts. `kept` are the chat parameters that `drop_params` leaves, if set.
    """
    found = {"input_tokens": 8 + _tokens([request.get(name) for name in _PROMPT])}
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
    except (TypeError, ValueError, OverflowError):
        return 0


def _tokens(prompt: object) -> int:
    tokens, pending = 0, [prompt]
    while pending:
        match value := pending.pop():
            case str():
                is_medium = value.startswith("data:") and ";base64," in value[:100]
                tokens += MEDIUM_TOKENS if is_medium else len(value.encode(errors="replace")) // 3 + 1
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
    return tokens
