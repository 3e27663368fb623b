"""Reads LiteLLM's `model_prices_and_context_window.json` as the units and prices of price books."""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any, Final, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import (
    CACHE_WRITE,
    CACHED,
    INPUT,
    MAPS,
    OUTPUT,
    PER_PROMPT,
    REASONING,
    SEARCHES,
)
from oceanway.usage.tiers import Tiered

_MEDIA: Final = ("audio", "image", "video")
_UNITS: Final = {
    "input_cost_per_token": INPUT,
    "output_cost_per_token": OUTPUT,
    "cache_read_input_token_cost": CACHED,
    "input_cost_per_token_cache_hit": CACHED,
    "cache_creation_input_token_cost": CACHE_WRITE,
    "cache_creation_input_token_cost_above_1hr": "cache_write_1h_tokens",
    "cache_creation_input_token_cost_above_12hr": "cache_write_12h_tokens",
    "output_cost_per_reasoning_token": REASONING,
    "citation_cost_per_token": "citation_tokens",
    "search_context_cost_per_query": SEARCHES,
    "google_maps_grounding_cost_per_query": MAPS,
    **{f"{side}_cost_per_{one}_token": f"{side}_{one}_tokens" for side in ("input", "output") for one in _MEDIA},
    **{f"cache_read_input_{one}_token_cost": f"cached_{one}_tokens" for one in _MEDIA},
}
_UNITS_WITHOUT_TOKENS: Final = {
    "input_cost_per_second": "seconds",
    "output_cost_per_second": "seconds",
    "input_cost_per_character": "characters",
    "input_cost_per_query": "search_units",
    "output_cost_per_image": "images",
    "output_cost_per_video": "videos",
    "ocr_cost_per_page": "pages",
}
"""A usage object with tokens does not count these, so beside a price for tokens they would go unbilled."""
_WHOLES: Final = {REASONING: OUTPUT} | {f"{w.split('_')[0]}_{m}_tokens": w for w in (INPUT, OUTPUT) for m in _MEDIA}
_FIELD: Final = re.compile(
    r"(?P<base>.*?)(_above_(?P<above>[1-9][0-9]{0,5})k_tokens)?(_(?P<service>batches|flex|priority|ultrafast|balanced|decisions))?",
    re.DOTALL,
)
_ABOUT_MONEY: Final = re.compile(r"^(?!supports_).*(cost|pric|multiplier|uplift|discount|free|billing)", re.IGNORECASE)
_OPTIONS: Final = {
    re.compile(r"(fedramp|regional_[a-z]+)_uplift_multiplier(_[a-z]+)?"): "usage with a data_residency is rejected",
    re.compile(r"background_completion_window_discount_multiplier_[0-9]+h"): "responses do not name their window",
    re.compile(r"search_free_requests"): "is an allowance of the seller's; every search is billed",
    re.compile(r"(input|output)_dbu_cost_per_token"): "repeats a price in Databricks units",
}
"""Fields that change the price of no ordinary call."""
_PAID_PER_PROMPT: Final = frozenset({"gemini", "vertex_ai", "vertex_ai-language-models"})
"""The providers whose search fees are per grounded prompt, unless the entry says otherwise."""
_SCHEDULE: Final = "scheduled_pricing"
_REPEATED: Final = object()


@dataclass(slots=True)
class Model:
    """The prices of one entry, in USD for a single unit.

    Attributes:
        gaps: why a field is not in `prices`, by its name.
        options: the same for the fields that the model can do without.
        context_tokens: the longest prompt, if the prices depend on the prompt's length.
        scheduled: the model after each announced change of its prices, oldest first.
    """

    prices: dict[Tiered, Decimal] = field(default_factory=dict[Tiered, Decimal])
    gaps: dict[str, str] = field(default_factory=dict[str, str])
    options: dict[str, str] = field(default_factory=dict[str, str])
    context_tokens: int | None = None
    scheduled: dict[datetime, Model] = field(default_factory=dict[datetime, "Model"])

    def at(self, time: datetime) -> Model:
        """The prices in effect at a time. The entry keeps the old ones, even after a change."""
        return next((one for start, one in reversed(self.scheduled.items()) if start <= time), self)


def read(content: bytes) -> dict[str, Model]:
    """Every model in the file. An alias has the prices of its target."""
    try:
        entries = json.loads(content, parse_float=Decimal, parse_int=Decimal, object_pairs_hook=_object)
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise InvalidValue("file", f"must be LiteLLM's price file, in JSON ({error})") from None
    models = _members(entries)
    if not any("litellm_provider" in _members(one) or _UNITS.keys() & _members(one) for one in models.values()):
        raise InvalidValue("file", "must be LiteLLM's price file: a JSON object with an entry for each model")
    return {name: _model(entry, models) for name, entry in models.items() if name != "sample_spec"}


def _object(pairs: list[tuple[str, object]]) -> dict[str, object]:
    found: dict[str, object] = {}
    for name, value in pairs:
        if found.setdefault(name, value) != value:
            found[name] = _REPEATED
    return found


def _members(value: object) -> dict[str, Any]:
    return cast("dict[str, Any]", value) if isinstance(value, dict) else {}


def _model(entry: object, models: Mapping[str, object]) -> Model:
    if entry is _REPEATED:
        return Model(gaps={"(entry)": "appears twice with different content"})
    fields = _members(entry)
    fields = _members(models.get(str(fields.get("alias_of")))) | fields
    changes = _changes(fields.pop(_SCHEDULE, None))
    model = _priced(fields)
    if changes is None:
        model.gaps[_SCHEDULE] = "is not a list of changes, each with a time in effective_at"
    for start, change in changes or ():
        fields |= change
        model.scheduled[start] = _priced(fields)
    return model


def _changes(schedule: object) -> list[tuple[datetime, dict[str, Any]]] | None:
    """The announced changes with their times, oldest first. None if one cannot be read."""
    if not isinstance(schedule, list):
        return [] if schedule is None else None
    with suppress(KeyError, TypeError, ValueError):
        changes = [_members(one) for one in cast("list[object]", schedule)]
        starts = [datetime.fromisoformat(one["effective_at"]) for one in changes]
        aware = [one.replace(tzinfo=one.tzinfo or UTC) for one in starts]
        return sorted(zip(aware, changes, strict=True), key=lambda pair: pair[0])
    return None


def _priced(fields: dict[str, Any]) -> Model:
    fields = {name: value for name, value in fields.items() if value is not None}
    model, sources = Model(), dict[Tiered, str]()
    model.options = {name: why for name in fields for pattern, why in _OPTIONS.items() if pattern.fullmatch(name)}
    fields = {name: value for name, value in fields.items() if name not in model.options}
    renamed = PER_PROMPT if _is_per_prompt(fields) else {}
    extras = _members(fields.pop("provider_specific_entry", None))
    found = list(_price_fields(fields, model))
    has_tokens = any(_UNITS.get(key.unit, "").endswith("_tokens") and price for _, key, price in found)
    others = [*model.gaps, *(name for name, key, price in found if price and key.unit not in _UNITS)]
    if not has_tokens and any("cost" in name or "pricing" in name for name in others):
        found = [one for one in found if one[2]]  # zeros are placeholders here, and would make paid usage free
    units = _UNITS if has_tokens else _UNITS | _UNITS_WITHOUT_TOKENS
    for name, key, price in found:
        if key.unit not in units:
            why = "is not counted beside tokens" if key.unit in _UNITS_WITHOUT_TOKENS else "has no unit"
            (model.gaps if price else model.options)[name] = why
            continue
        is_inclusive = key.above and fields.get("litellm_provider") == "xai"  # its threshold is the first long prompt
        unit = Tiered(
            renamed.get(units[key.unit], units[key.unit]), key.service, key.above - 1 if is_inclusive else key.above
        )
        if model.prices.setdefault(unit, price) != price:
            model.gaps[name] = f"contradicts {sources[unit]}"
        sources.setdefault(unit, name)
    for unit in [unit for unit in model.prices if Tiered(unit.unit) not in model.prices]:
        is_placeholder = not model.prices.pop(unit)
        (model.options if is_placeholder else model.gaps)[sources[unit]] = "has no standard price beside it"
    _drop_repeated_parts(model.prices)
    _add_surcharges(model, extras)
    threshold = max((unit.above for unit in model.prices), default=0)
    if 0 < threshold < (context := _number(fields.get("max_input_tokens")) or 0):  # some entries omit a longer context
        model.context_tokens = int(context)
    return model


def _is_per_prompt(fields: dict[str, Any]) -> bool:
    """Whether searches are paid per prompt. Removes the field that says so, unless its value is unknown."""
    if fields.get("web_search_billing_unit") in ("per_query", "per_prompt"):
        return fields.pop("web_search_billing_unit") == "per_prompt"
    return str(fields.get("litellm_provider")) in _PAID_PER_PROMPT


def _price_fields(fields: Mapping[str, Any], model: Model) -> Iterator[tuple[str, Tiered, Decimal]]:
    """Each price with its field's name, and that name split into base and tier. Adds the others to the gaps."""
    for name, value in fields.items():
        match = _FIELD.fullmatch(name)
        if match is None or not _ABOUT_MONEY.search(name):
            continue
        service = (match["service"] or "").replace("batches", "batch")
        key = Tiered(match["base"], service, int(match["above"] or 0) * 1000)
        sizes = list(_members(value).values()) if _UNITS.get(key.unit) == SEARCHES else []
        if name == "tiered_pricing" and (ranges := _ranges(value)):
            for start, prices in ranges:
                for inner, one, price in _price_fields(prices, model):
                    yield f"{name}.{inner}", one._replace(above=one.above or start), price
        elif sizes.count(sizes[0] if sizes else None) < len(sizes):
            model.gaps[name] = "depends on the search context size"
        elif (price := _number(sizes[0] if sizes else value)) is not None:
            yield name, key, price
        else:
            model.gaps[name] = "is not a single price of at least 0"


def _ranges(value: object) -> list[tuple[int, dict[str, Any]]]:
    """The first token count and the prices of each range, if they start at 0, adjoin and price the same units."""
    found: list[tuple[int, dict[str, Any]]] = []
    end = Decimal(0)
    for tier in map(_members, cast("list[object]", value) if isinstance(value, list) else []):
        bounds = tier.get("range")
        match [_number(one) for one in cast("list[object]", bounds)] if isinstance(bounds, list) else None:
            case [Decimal() as start, Decimal() as stop] if start == end < stop and stop % 1 == 0:
                found.append((int(start), tier))
                end = stop
            case _:
                return []
    return found if all(tier.keys() == found[0][1].keys() for _, tier in found) else []


def _number(value: object) -> Decimal | None:
    if isinstance(value, str) and re.fullmatch(r"[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]{1,2})?", value):
        value = Decimal(value)
    is_price = isinstance(value, Decimal) and 0 <= value < 10**9 and abs(value.adjusted()) < 100  # noqa: PLR2004
    return cast("Decimal", value) if is_price else None


def _drop_repeated_parts(prices: dict[Tiered, Decimal]) -> None:
    """A part with just the standard price of its whole needs no unit. Without one, it follows the whole's tiers."""
    for part, whole in _WHOLES.items():
        own = [price for unit, price in prices.items() if unit.unit == part]
        if own == [prices.get(Tiered(whole))]:
            del prices[Tiered(part)]


def _add_surcharges(model: Model, extras: Mapping[str, Any]) -> None:
    """Anthropic multiplies the prices of tokens for fast mode and for inference in the US."""
    for name in ("fast", "us"):
        if (factor := _number(extras.get(name))) is not None:
            for unit, price in list(model.prices.items()):
                if unit.is_tokens and (name == "us" or not unit.service):
                    model.prices[unit._replace(service=f"{unit.service}_{name}".lstrip("_"))] = price * factor
        elif name in extras:
            model.gaps[f"provider_specific_entry.{name}"] = "is not a multiplier"
    for name, value in extras.items():
        if any(_ABOUT_MONEY.search(one) for one in (name, *_members(value))):
            model.gaps[f"provider_specific_entry.{name}"] = "has no unit"
