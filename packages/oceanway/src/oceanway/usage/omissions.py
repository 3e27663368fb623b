"""What an operator's entry of usage leaves out, and therefore bills as zero."""

import json
import re
from collections.abc import Collection
from decimal import Decimal

from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading, tiers


def omitted(entered: Collection[str], units: Collection[str], usage: str | None, detail: str) -> dict[str, Decimal]:
    """The priced or counted units that are not entered, each with its count or 0. Tiers are ignored.

    Args:
        usage, detail: those of the review. They have the provider's final count as JSON, or its counts so far.
    """
    counted = {_plain(unit): count for unit, count in _counted(units, usage, detail).items() if count}
    found = {_plain(unit): Decimal(0) for unit in units} | counted
    return {unit: found[unit] for unit in sorted(found.keys() - {_plain(one) for one in entered})}


def _counted(units: Collection[str], usage: str | None, detail: str) -> reading.Quantities:
    so_far = detail.partition("; counted so far ")[2]
    counts = dict(re.findall(r'(\w+)(?:=|": "?)(\d+(?:\.\d+)?)', usage or so_far))
    try:
        return reading.parse(json.loads(usage, parse_float=Decimal) if usage else counts, units, reading.WHOLE_RESPONSE)
    except InvalidValue:  # a count that the API refused keeps the provider's names
        return {name: Decimal(count) for name, count in counts.items() if not name.startswith("total")}


def _plain(unit: str) -> str:
    return tiers.Tiered.of(reading.SYNONYMS.get(unit, unit)).unit
