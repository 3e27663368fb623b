"""Turns a provider's `usage` object into quantities of priced units, which never overlap.

Every count in the object is billed, is part of another count, or is refused by name. The readers are in `providers`.
"""

import re
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import tiers
from oceanway.usage.providers import batches, bedrock, beside, chat, cohere, gemini, notes, service_tier, top_level
from oceanway.usage.providers.counts import (
    CACHED,
    INPUT,
    OUTPUT,
    PER_PROMPT,
    TOKEN_UNITS,
    Counts,
    Quantities,
    in_units,
    priced_unit,
    prompt_length,
)
from oceanway.usage.providers.fields import Fields, snake_case
from oceanway.usage.providers.top_level import DETAILS, SYNONYMS, require_input

__all__ = [
    "ALL_COUNTS",
    "DETAILS",
    "SYNONYMS",
    "TOP_LEVEL",
    "WHOLE_RESPONSE",
    "Quantities",
    "all_counts",
    "billed_by_0_2",
    "canonical",
    "cost",
    "identity",
    "is_long_context",
    "parse",
    "priced",
    "read",
    "require_additional_cache",
    "require_input",
    "require_one_request",
    "require_tier",
    "rules_needed",
]

COST_MAX: Final = 10**15
TOP_LEVEL: Final = 1
ALL_COUNTS: Final = 2
WHOLE_RESPONSE: Final = 3
"""The reading rules that a price book version can have. Billing a right program for more needs new ones."""

_READERS: Final[tuple[tuple[frozenset[str], Callable[[Fields], Counts]], ...]] = (
    (gemini.MARKERS, gemini.read),
    (bedrock.MARKERS, bedrock.read),
    (cohere.MARKERS, cohere.read),
    (chat.MARKERS | top_level.PROVIDER_FIELDS, chat.read),
)
PROMPT_UNIT: Final = re.compile(r"(input|cached|cache_write|ephemeral|tool_use)_(.+_)?tokens")
TOOL_UNIT: Final = re.compile(
    r"(web_search|google_maps)_(requests|prompts)|(file_search|image_generation|retrieval)_requests"
    r"|code_interpreter_sessions"
)
_FIRST_READ: Final = {
    WHOLE_RESPONSE: re.compile(f"{TOOL_UNIT.pattern}|svg_.+_tokens"),
    ALL_COUNTS: re.compile(
        r"((input_|output_|cached_)?(audio|image|video|document)|reasoning|thinking|tool_use|unitemized|advisor_.+"
        r"|image_gen_.+|cache_write_[0-9]+[a-z]|ephemeral_.+|(accepted|rejected)_prediction)_tokens"
        r"|(web_fetch|tool_search)_requests"
    ),
}


def rules_needed(units: Collection[str]) -> dict[str, int]:
    """The units that rules 1 can miss in a provider's response, each with the oldest rules that always find it."""
    return {unit: rules for rules, names in _FIRST_READ.items() for unit in units if names.fullmatch(unit)}


def read(usage: Mapping[str, Any], units: Collection[str], rules: int) -> Quantities:
    """The quantities that a price book version with these units and reading rules bills."""
    if rules != TOP_LEVEL:
        return priced(parse(usage, units, rules), units)
    notes.require_counted(usage, units, usage)
    usage = notes.applied(usage, ())
    _require_output(usage, units, rules)
    require_additional_cache(usage)
    try:
        return priced(top_level.read(_inside(usage), units), units)
    except InvalidValue as error:
        _refuse_labels(_inside(usage), units)
        if _reader(usage, _own_names(usage, units)) in {None, chat.read}:
            raise
        advice = f"to bill this provider's object, publish a version with rules={WHOLE_RESPONSE}"
        raise InvalidValue(error.field, f"{error.reason}; {advice}") from None


def parse(usage: Mapping[str, Any], units: Collection[str], rules: int = ALL_COUNTS) -> Quantities:
    """The quantities of one request, in its tier. A top-level field that is one of `units` is billed as that unit."""
    noted, usage = usage, notes.applied(batches.in_tier(usage), units)
    others, usage = usage.get(beside.NAME) if rules == WHOLE_RESPONSE else None, _in_tier(usage, units, rules)
    _require_output(usage, units, rules)
    require_additional_cache(usage)
    own_names = _own_names(usage, units)
    reader = _reader(usage, own_names) or (chat.read if others else None)
    if reader is gemini.read and rules == WHOLE_RESPONSE and "total_token_count" not in own_names:
        usage = gemini.without_short_total(usage)
    if reader is None:
        _refuse_labels(usage, units)
        found = top_level.read(usage, units)
        notes.require_counted(noted, units, found)
        return tiers.apply(found, units, "", [_prompt_units(found)]) if tiers.tiered_units(units) else found
    require_input(usage)
    own = {name: money.parse_quantity(usage[name], f"usage.{name}") for name in own_names if usage[name] is not None}
    fields = Fields(usage, "usage")
    fields.skip(*own.keys() - {"total_tokens", "total_token_count"})
    with money.exact():
        counts = reader(fields)
        for count in fields.unread():
            counts.add_unknown(count)
        if others:
            beside.read(counts, Fields(others, f"usage.{beside.NAME}"))
        gemini.drop_search_results(counts, units, own)
        found = in_units(counts, units, own)
        prompts = counts.prompts or [prompt_length(counts.tokens) + _prompt_units(own)]
    notes.require_counted(noted, units, found)
    if not found:
        raise InvalidValue("usage", f"has no quantity; expected {', '.join(sorted(units))}")
    service = service_tier.read(usage)
    if not service_tier.is_special(usage.get("speed")):  # Anthropic's `fast` is not its priority tier
        service = tiers.priced_service(service, units)
    return tiers.apply(found, units, service, () if batches.kind_of(noted) == batches.SUM else prompts)


def _require_output(usage: Mapping[str, Any], units: Collection[str], rules: int) -> None:
    """Reject a null output count that has a price, unless the total gives it, as that of an embedding does."""
    names = [name for name in ("completion_tokens", OUTPUT) if name in usage]
    if not names or OUTPUT not in units or any(usage[name] is not None for name in names):
        return
    total, inputs = usage.get("total_tokens"), [usage.get(name) for name in ("prompt_tokens", INPUT)]
    if any(inputs) and (not total or (rules == TOP_LEVEL and total not in inputs)):
        raise InvalidValue(f"usage.{names[0]}", "must not be null; report your own count, or 0 if there was no output")


def require_additional_cache(usage: Mapping[str, Any]) -> None:
    """Reject `cached_input_tokens` that the total shows to be part of the input. Other tools use the name that way."""
    _refuse_pydantic_ai(usage)
    if not usage.get(CACHED) or not usage.get("total_tokens") or usage.get("cache_read_input_tokens"):
        return
    try:
        counts, total = top_level.read(_inside(usage), ()), money.parse_quantity(usage["total_tokens"])
    except InvalidValue:
        return  # the reader names the field
    fresh, cached, output = (counts.get(unit, Decimal(0)) for unit in (INPUT, CACHED, OUTPUT))
    if 0 < cached <= fresh and 0 < total < money.total([fresh, cached, output]):
        rule = "is part of the input tokens, as total_tokens shows, and would be billed twice; name it cached_tokens"
        raise InvalidValue(f"usage.{CACHED}", rule)


def _refuse_pydantic_ai(usage: Mapping[str, Any]) -> None:
    """Its counts have the names of units, but overlap. Without such counts and `details`, it reads correctly."""
    parts = ("cache_read_tokens", "cache_write_tokens", "input_audio_tokens", "output_audio_tokens")
    is_unreadable = "details" in usage and "total_tokens" not in usage
    if "cache_audio_read_tokens" in usage and (is_unreadable or any(usage.get(name) for name in parts)):
        raise InvalidValue(
            "usage",
            "is pydantic-ai's, whose counts overlap; use the Python client, or send "
            "{'prompt_tokens': usage.input_tokens, "
            "'completion_tokens': usage.output_tokens, 'cache_read_input_tokens': usage.cache_read_tokens, "
            "'cache_creation_input_tokens': usage.cache_write_tokens}, and add what else you price, such as searches",
        )


def _inside(usage: Mapping[str, Any]) -> Mapping[str, Any]:
    return {name: value for name, value in usage.items() if name != beside.NAME} if beside.NAME in usage else usage


def _in_tier(usage: Mapping[str, Any], units: Collection[str], rules: int) -> Mapping[str, Any]:
    """The usage object with its data residency, and with the tier that its response names beside it.

    Programs of rules 2 may bill such a tier by another price book, so there it counts only if it has a price.
    """
    if beside.NAME not in usage and ("data_residency" not in usage or "data_residency" in units):
        return usage
    named = {**_inside(usage), **beside.labels(usage)}
    if rules == WHOLE_RESPONSE:
        return service_tier.with_residency(named)
    with suppress(InvalidValue):
        found = service_tier.with_residency(named)
        if service_tier.read(found) in {"", *(one.service for one in tiers.tiered_units(units).values())}:
            return found
    return _inside(usage)


def _refuse_labels(usage: Mapping[str, Any], units: Collection[str]) -> None:
    """Explain a tier among quantities by unit, which older rules would take for a quantity."""
    if top_level.PROVIDER_FIELDS.isdisjoint(usage):
        for name in service_tier.LABELS:
            if name not in units and service_tier.is_word(usage.get(name)):
                rule = f"names a tier, which this version does not read; publish one with rules={WHOLE_RESPONSE}"
                raise InvalidValue(f"usage.{name}", rule)


def _own_names(usage: Mapping[str, Any], units: Collection[str]) -> set[str]:
    return {name for name in usage if name in units and name not in TOKEN_UNITS}


def _reader(usage: Mapping[str, Any], own_names: set[str]) -> Callable[[Fields], Counts] | None:
    """The reader of a provider's object, or None for quantities by unit."""
    if usage.get("type") == "duration":  # OpenAI's transcriptions
        return chat.read
    names = usage.keys() - (own_names - top_level.PROVIDER_FIELDS)
    has_tier = any(service_tier.is_word(usage[name]) for name in names & {"speed", "traffic_type", "trafficType"})
    found = (reader for markers, reader in _READERS if not markers.isdisjoint(names))
    return next(found, chat.read if has_tier else None)


def _prompt_units(quantities: Quantities) -> Decimal:
    return money.total(quantity for unit, quantity in quantities.items() if PROMPT_UNIT.fullmatch(unit))


def require_tier(usage: Mapping[str, Any], units: Collection[str], earlier: Callable[[], Quantities | None]) -> None:
    """Reject a correction that does not say its tier, unless it stays in the tier of the `earlier` usage.

    Bare quantities cannot show that a call was in a service tier, or that they are the sum of many short requests.
    """
    tiered = tiers.tiered_units(units)
    if not tiered or _names_tiered_unit(usage, units) or usage.get("data_residency"):
        return
    if service_tier.is_named(_in_tier(batches.in_tier(usage), units, ALL_COUNTS)):
        return
    before = tiers.used(earlier() or (), units)
    after = tiers.used(canonical(parse(_inside(usage), units, WHOLE_RESPONSE)), units)
    if not before or not after:
        return
    is_moved = {one.service for one in before} != {one.service for one in after}
    is_mixed = len({one.unit for one in before}) < len(before)
    is_resized = max(one.above for one in before) != max(one.above for one in after)
    if is_moved or is_mixed or (is_resized and _reader(usage, _own_names(usage, units)) is None):
        rule = f"would move the run to another tier; add service_tier, or name a tiered unit such as {min(tiered)}"
        raise InvalidValue("usage", rule)


def is_long_context(quantities: Quantities, usage: Mapping[str, Any], units: Collection[str]) -> bool:
    """Whether the length of its prompt gave `usage` a long-context price, which it does not name itself."""
    tiered = tiers.tiered_units(units)
    is_long = any(tiered[name].above for name in tiered.keys() & quantities.keys())
    return is_long and not _names_tiered_unit(usage, units)


def _names_tiered_unit(usage: Mapping[str, Any], units: Collection[str]) -> bool:
    return any(usage[name] is not None for name in tiers.tiered_units(units).keys() & usage.keys())


def require_one_request(quantities: Quantities, units: Collection[str], context_tokens: int) -> None:
    """Reject quantities at long-context prices that exceed the model's context. The sum hides each request's length."""
    used = {name: tiers.Tiered.of(name) for name in quantities}
    prompt = money.total(quantities[name] for name, one in used.items() if PROMPT_UNIT.fullmatch(one.unit))
    if prompt > context_tokens:
        unit = min(name for name in used if name in tiers.tiered_units(units) and used[name].above)
        rule = f"has {prompt:,f} input tokens, more than the model's context of {context_tokens:,}, so it is a sum"
        raise InvalidValue("usage", f"{rule}; add {unit} with the tokens of its long requests, or 0")


def identity(usage: Mapping[str, Any], units: Collection[str]) -> dict[str, str]:
    """What a repetition of `usage` has in common with it. It is stored, so it must not change when a reader does."""
    usage = _inside(usage)
    try:
        return canonical(top_level.read(usage, units))
    except InvalidValue:
        return canonical({snake_case(count.field): count.value for count in Fields(usage, "usage").unread()})


def all_counts(usage: Mapping[str, Any], own: Collection[str] = ()) -> dict[str, str]:
    """Every count and the service tier, whatever the prices. Imported rows' IDs are made from it: keep the format.

    Args:
        own: top-level fields that are counts even if they are named like costs or timings.
    """
    usage = notes.without(usage)
    if _reader(usage, set()) is None and usage.keys().isdisjoint(("data_residency", beside.NAME)):
        return canonical(top_level.read(usage, ()))
    found = {name: money.parse_quantity(usage[name], f"usage.{name}") for name in own}
    rest = {name: value for name, value in usage.items() if name not in own}
    repeated: Collection[str] = ()
    if not top_level.PROVIDER_FIELDS.isdisjoint(usage):
        with suppress(InvalidValue):
            found |= top_level.read(rest, ())
            repeated = top_level.READ_PATHS
    tier = ""
    with suppress(InvalidValue):
        tier = service_tier.read(_in_tier(usage, (), WHOLE_RESPONSE))
    with suppress(InvalidValue):  # rules 1 accept anything in the fields that they do not read
        for count in Fields(rest, "usage").unread():
            if (path := snake_case(count.field).removeprefix("usage.")) not in repeated:
                found[path] = count.value
    return canonical(found) | ({"service_tier": tier} if tier else {})


def billed_by_0_2(usage: Mapping[str, Any], units: Collection[str]) -> dict[str, str] | None:
    """The report that release 0.2.0 stored for `usage`, or None if that release refused it."""
    try:
        return canonical(priced(top_level.read(_inside(usage), units), units))
    except InvalidValue:
        return None


def priced(quantities: Quantities, units: Collection[str]) -> Quantities:
    """The quantities in these units. Cache tokens without a price of their own count as input tokens."""
    result: Quantities = {}
    for name, quantity in quantities.items():
        unit = priced_unit(name, units)
        if quantity == 1 and unit not in units and PER_PROMPT.get(unit) in units:  # more could be of several prompts
            unit = PER_PROMPT[unit]
        if unit in units and unit not in result and 0 <= quantity < money.LIMIT:
            result[unit] = quantity  # parsed already
        elif unit in units:
            result[unit] = money.parse_quantity(money.total([result.get(unit, Decimal(0)), quantity]), f"usage.{unit}")
        elif quantity and name == "cached_tokens":  # the list of units would suggest one that is billed in addition
            raise InvalidValue(f"usage.{name}", "has no price; as a part of the input, put it in input_tokens_details")
        elif quantity:
            raise InvalidValue(f"usage.{name}", f"has no price; the price book has {', '.join(sorted(units))}")
    if not result:
        raise InvalidValue("usage", f"has no priced unit; expected {', '.join(sorted(units))}")
    return result


def cost(quantities: Quantities, prices: Mapping[str, Decimal]) -> Decimal:
    """The exact price of the quantities."""
    with money.exact():
        amount = money.total([quantity * prices[unit] for unit, quantity in quantities.items()])
    if amount >= COST_MAX:
        raise InvalidValue("usage", f"must cost less than {COST_MAX:,}")
    return amount


def canonical(quantities: Quantities) -> dict[str, str]:
    """The stored form, in which equal usage compares equal."""
    return {unit: money.text(quantity) for unit, quantity in sorted(quantities.items()) if quantity}
