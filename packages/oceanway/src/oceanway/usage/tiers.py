"""Service and context-length tiers.

A tiered price is an ordinary unit with a qualified name: `UNIT__SERVICE`, `UNIT__above_200k`, or both in that order.
Each request's quantities move to those units before they are stored, so nothing after that knows about tiers.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from decimal import Decimal
from functools import lru_cache
from typing import Final, NamedTuple

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import Quantities, priced_unit
from oceanway.usage.providers.service_tier import STANDARD

BOOKS_CACHED_MAX: Final = 256

_NAME: Final = re.compile(r"(?P<unit>.+?)(__(?!above_)(?P<service>.+?))?(__above_(?P<above>[1-9][0-9]*k?))?")


class UnpricedTier(InvalidValue):
    """A request belongs to a tier that the price book does not price."""


class Tiered(NamedTuple):
    """A unit in a tier. The standard tier has no `service`, and `above` is 0 for the shortest contexts."""

    unit: str
    service: str = ""
    above: int = 0

    @classmethod
    def of(cls, name: str) -> Tiered:
        """Split a unit's name."""
        match = _NAME.fullmatch(name)
        if match is None:
            return cls(name)
        return cls(match["unit"], match["service"] or "", int((match["above"] or "0").replace("k", "000")))

    @property
    def name(self) -> str:
        """The unit's name in a price book."""
        above = f"above_{self.above}" if self.above % 1000 else f"above_{self.above // 1000}k"
        return "__".join(part for part in (self.unit, self.service, self.above and above) if part)

    @property
    def is_tokens(self) -> bool:
        """Whether the unit counts tokens."""
        return self.unit.endswith("_tokens")


def check_names(units: Collection[str]) -> None:
    """Reject a tiered price for tokens that no request could ever be billed at."""
    for name in units:
        if "_tokens__" not in name:
            continue
        one = Tiered.of(name)
        is_misspelled = "__" in one.unit or one.name != name or re.search("above|__|^_|_$|^[0-9]", one.service)
        if is_misspelled or one.service in STANDARD:
            rule = "must be named like input_tokens__batch, input_tokens__above_200k or input_tokens__batch__above_200k"
            raise InvalidValue(f"prices.{name}", f"{rule}; the standard tier has no suffix")
        if one.unit not in units:
            raise InvalidValue(f"prices.{name}", f"needs a price for {one.unit} too")


def tiered_units(units: Collection[str]) -> Mapping[str, Tiered]:
    """The units that are a tier of another one, by name."""
    return _tiered_units(frozenset(units))


@lru_cache(maxsize=BOOKS_CACHED_MAX)
def _tiered_units(units: frozenset[str]) -> Mapping[str, Tiered]:
    found = {name: Tiered.of(name) for name in units if "__" in name}
    return {name: one for name, one in found.items() if one.unit != name and one.unit in units}


def used(quantities: Iterable[str], units: Collection[str]) -> list[Tiered]:
    """The units of tokens among these, with their tiers."""
    tiered = tiered_units(units)
    return [one for name in quantities if (one := tiered.get(name, Tiered(name))).is_tokens]


def priced_service(service: str, units: Collection[str]) -> str:
    """The name under which a service tier has its prices. OpenAI's `fast` is another name for `priority`."""
    former = re.sub(r"^fast(?=_|$)", "priority", service)
    offered = {one.service for one in tiered_units(units).values()} if former != service else ()
    return former if former in offered and service not in offered else service


def apply(quantities: Quantities, units: Collection[str], service: str, contexts: Sequence[Decimal]) -> Quantities:
    """Move a request's quantities to the units of its tier.

    Args:
        contexts: the length of each prompt. They are ignored if the quantities name a tiered unit themselves.
    """
    tiered = tiered_units(units)
    if not service and not tiered:
        return quantities
    if not tiered.keys().isdisjoint(quantities):
        contexts = ()
    is_offered = any(one.service == service for one in tiered.values())
    result: Quantities = {}
    for name, quantity in quantities.items():
        unit = priced_unit(name, units) if quantity else name
        if quantity and unit in units and unit not in tiered:
            variants = {one: key for key, one in tiered.items() if one.unit == unit} | {Tiered(unit): unit}
            wanted = Tiered(unit, service)
            if is_offered and not wanted.is_tokens and all(one.service != service for one in variants):
                wanted = Tiered(unit)  # such as searches, which cost the same in every tier
            wanted = wanted._replace(above=_threshold(variants, wanted.service, contexts))
            if wanted not in variants:
                raise UnpricedTier("usage", f"is in a tier that has no price; add {wanted.name} to the price book")
            unit = variants[wanted]
        result[unit] = money.total([result.get(unit, Decimal(0)), quantity])
    return result


def _threshold(variants: Iterable[Tiered], service: str, contexts: Sequence[Decimal]) -> int:
    """The highest threshold that the prompts exceed. The standard tier's thresholds hold in every service tier."""
    thresholds = [one.above for one in variants if one.service in {"", service}]
    found = {max((above for above in thresholds if context > above), default=0) for context in contexts}
    if len(found) > 1:
        rule = f"may have prompts on both sides of {max(found):,} tokens; report the quantities by tiered unit"
        raise UnpricedTier("usage", rule)
    return max(found, default=0)
