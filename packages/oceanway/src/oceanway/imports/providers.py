"""The counts in the usage exports of OpenAI, OpenRouter and Anthropic, as members of a usage object."""

import re
from collections.abc import Collection, Mapping
from decimal import Decimal
from typing import Any, Final

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading, tiers
from oceanway.usage.providers import service_tier
from oceanway.usage.providers.counts import CACHE_WRITE, CACHED, INPUT, OUTPUT, SEARCHES

CACHED_PART: Final = "input_tokens_details.cached_tokens"
_REASONING: Final = "output_tokens_details.reasoning_tokens"
BATCH: Final = "row batch"
REQUESTS: Final = "row requests"
CONTEXT: Final = "row context"
_TIERS: Final = ("batch", "flex", "priority")
_SURCHARGES: Final = {"fast": "speed", "us": "inferencegeo"}
TIER_HEADINGS: Final = frozenset({"batch", "servicetier", "usagetype"})
_MEDIA: Final = ("audio_tokens", "image_tokens")

_OPENAI: Final = {
    "input_tokens": INPUT,
    "input_cached_tokens": CACHED_PART,
    "input_cache_write_tokens": "input_tokens_details.cache_write_tokens",
    **{f"input_cache_write_{one}_tokens": f"input_tokens_details.ttl_{one}_tokens" for one in ("30m", "12h")},
    **{f"{side}_{one}": f"{side}_tokens_details.{one}" for side in ("input", "output") for one in _MEDIA},
    **{f"input_cached_{one}": f"cached_tokens_details.{one}" for one in _MEDIA},
    **dict.fromkeys(
        ("input_uncached_tokens", "input_text_tokens", "input_cached_text_tokens", "output_text_tokens"), ""
    ),
    "batch": BATCH,
    "num_model_requests": REQUESTS,
}
_OPENROUTER: Final = {
    "tokens_prompt": INPUT,
    "tokens_completion": OUTPUT,
    "tokens_cached": CACHED_PART,
    "tokens_reasoning": _REASONING,
    "byok_usage_inference": "",
}
_ANTHROPIC: Final = {
    "usage_input_tokens_no_cache": INPUT,
    "usage_output_tokens": OUTPUT,
    "usage_input_tokens_cache_read": CACHED,
    **{f"usage_input_tokens_cache_write_{one}": f"cache_creation.ephemeral_{one}_input_tokens" for one in ("5m", "1h")},
    "web_search_count": f"server_tool_use.{SEARCHES}",
    "context_window": CONTEXT,
}
EXPORTS: Final = {
    "input_cached_tokens": _OPENAI,
    "tokens_prompt": _OPENROUTER,
    "usage_input_tokens_no_cache": _ANTHROPIC,
}
"""By the heading that shows it, the meaning of each export's headings. An empty one adds nothing to the bill."""
SUMMED: Final = (
    {"nummodelrequests"},
    {"starttime", "inputcachedtokens"},
    {"usageinputtokensnocache"},
    {"date", "spend", "requests"},
)
"""The headings, without punctuation, that show sums over periods: two of OpenAI, then Anthropic's and LiteLLM's."""
ENDS: Final = ("endtime", "endtimeiso")
KEYS: Final = ("apikeyid", "apikey", "keyid", "projectid", "workspace", "teamid", "userid")
"""The headings under which one request has one value, so that sums with different values share no request."""

_SUMS: Final = {f"cached_tokens_details.{one}": f"input_tokens_details.{one}" for one in _MEDIA} | {
    name: CACHE_WRITE for name in _ANTHROPIC.values() if name.startswith("cache_creation.")
}
"""The counts that a usage object also includes in another one, whereas the export does not."""
_WINDOW: Final = re.compile(r"(?P<above>> ?)?(?P<thousands>\d{1,6})k(?P<range> ?[-–+])?", re.IGNORECASE)


def nest(found: Mapping[str, Any]) -> dict[str, Any]:
    """The usage object for these quantities. A name with a dot is a path."""
    counts = {name: money.parse_quantity(one, f"usage.{name}") for name, one in found.items() if "." in name}
    result = {name: one for name, one in found.items() if name not in counts}
    for part, whole in _SUMS.items():
        if counts.get(part):
            counts[whole] = money.total([counts.get(whole, Decimal(0)), counts[part]])
    if _REASONING in counts:  # OpenRouter charges for the output count, which a host's estimate can exceed
        counts[_REASONING] = min(counts[_REASONING], money.parse_quantity(found.get(OUTPUT, 0), f"usage.{OUTPUT}"))
    for name, count in counts.items():
        parent, _, member = name.rpartition(".")
        if count:
            (result.setdefault(parent, {}) if parent else result)[member] = count
    return result


def tier(named: object, batch: object, units: Collection[str]) -> object:
    """The service tier of an export's row, which OpenAI's column `batch` overrides."""
    if (flag := str(batch or "false").casefold()) not in {"true", "1", "false", "0"}:
        raise InvalidValue("batch", "must be true or false")
    if isinstance(named, str) and not any("_tier" in unit for unit in units):
        named = named.removesuffix("-tier")  # OpenAI's `flex-tier`
    is_batch = flag in {"true", "1"} or service_tier.label(named or None, "service_tier") == "batch"
    if is_batch and not any("__batch" in unit for unit in units):  # reading rules 1 would take the standard price
        raise InvalidValue("usage", f"is in a tier that has no price; add {INPUT}__batch to the price book")
    return "batch" if is_batch else named


def tier_fields(export: Mapping[str, str], keys: Collection[str]) -> dict[str, str]:
    """The field that shows each tier in this export. Anthropic's surcharges are listed only if they have no column."""
    fields = {name: BATCH if export.get(name) == BATCH else "service_tier" for name in _TIERS}
    is_anthropic = "usageinputtokensnocache" in export
    return fields | {name: key for name, key in _SURCHARGES.items() if is_anthropic and key not in keys}


def as_sum(
    reported: dict[str, Any], requests: Decimal | None, window: object, units: Collection[str]
) -> dict[str, Any] | None:
    """The usage of several requests, in the context-length tier of their window or average prompt, if that matters."""
    long = {name: one.above for name, one in tiers.tiered_units(units).items() if one.above}
    if long and (match := _WINDOW.search(str(window))):
        is_start = bool(match["above"] or match["range"])
        length = Decimal(int(match["thousands"]) * 1000 + is_start)
        if not is_start and length > min(long.values()):
            raise InvalidValue("context_window", f"does not show which requests exceed {min(long.values()):,} tokens")
    elif long and requests and requests > 1:
        length = money.parse_quantity(reported.get(INPUT, 0)) / requests
    else:
        return None
    if length <= min(long.values()):
        return dict.fromkeys(long, 0) | reported
    # Named by their tiers, the counts may exceed one context.
    return reading.parse(reported, units, reading.WHOLE_RESPONSE)
