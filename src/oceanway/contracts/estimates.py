"""Turns the limits of a request into the amount to hold for it."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal

from oceanway.contracts import money, tiers, usage
from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.providers.counts import INPUT, OUTPUT


def highest_cost(limits: Mapping[str, Decimal], prices: Mapping[str, Decimal]) -> Decimal:
    """The most that one request within these limits can cost, in any service tier.

    `input_tokens` and `output_tokens` stand for all tokens of the prompt and of the answer, whatever their units.
    """
    tiered = tiers.tiered_units(prices)
    prompt = money.total(limit for unit, limit in limits.items() if _whole(unit) == INPUT)
    units = {name: tiered.get(name, tiers.Tiered(name)) for name in prices}
    reachable = {name: one.unit for name, one in units.items() if not one.above or prompt > one.above}
    highest: dict[str, Decimal] = {}
    for wanted, limit in limits.items():
        found = [prices[name] for name, unit in reachable.items() if wanted in {name, unit, _whole(unit)}]
        if limit and not found:
            raise InvalidValue(f"estimate.{wanted}", f"has no price; the price book has {', '.join(sorted(prices))}")
        highest[wanted] = max(found, default=Decimal(0))
    try:
        return usage.cost(dict(limits), highest)
    except InvalidValue as error:
        raise InvalidValue("estimate", error.reason) from None


def _whole(unit: str) -> str:
    if usage.PROMPT_UNIT.fullmatch(unit):
        return INPUT
    return OUTPUT if unit.endswith("_tokens") and unit.startswith(("output_", "reasoning_", "thinking_")) else unit
