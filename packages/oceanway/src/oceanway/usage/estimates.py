"""Turns the limits of a request into the amount to reserve for it."""

from collections.abc import Mapping
from decimal import Decimal
from typing import Final

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading, tiers
from oceanway.usage.providers.counts import INPUT, OUTPUT, PER_PROMPT

_ALTERNATIVES: Final = PER_PROMPT | {"image_generation_requests": "image_gen_output_tokens"}
"""Another unit by which a price book can bill the same tool."""


def highest_cost(limits: Mapping[str, Decimal], prices: Mapping[str, Decimal], service: str | None = None) -> Decimal:
    """The most that one request within these limits can cost, in the tier `service` or the standard one; None is any.

    `input_tokens` and `output_tokens` stand for all tokens of the prompt and of the answer, whatever their units.
    """
    tiered = tiers.tiered_units(prices)
    prompt = money.total(limit for unit, limit in limits.items() if _whole(unit) == INPUT)
    units = {name: tiered.get(name, tiers.Tiered(name)) for name in prices}
    service = service and tiers.priced_service(service, prices)
    if service and all(one.service != service for one in units.values()):
        raise InvalidValue("service_tier", f"has no price; add units such as {INPUT}__{service} to the price book")
    reachable = {
        name: one.unit
        for name, one in units.items()
        if (not one.above or prompt > one.above) and (service is None or one.service in {"", service})
    }
    highest: dict[str, Decimal] = {}
    for wanted, limit in limits.items():
        names = {wanted, _ALTERNATIVES.get(wanted)}
        found = [prices[name] for name, unit in reachable.items() if names & {name, unit, _whole(unit)}]
        if limit and not found:
            raise InvalidValue(f"estimate.{wanted}", f"has no price; the price book has {', '.join(sorted(prices))}")
        highest[wanted] = max(found, default=Decimal(0))
    try:
        return reading.cost(dict(limits), highest)
    except InvalidValue as error:
        raise InvalidValue("estimate", error.reason) from None


def _whole(unit: str) -> str:
    if reading.PROMPT_UNIT.fullmatch(unit):
        return INPUT
    return OUTPUT if unit.endswith("_tokens") and unit.startswith(("output_", "reasoning_", "thinking_")) else unit
