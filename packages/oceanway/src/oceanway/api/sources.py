"""Keeps a count from being billed both from a provider's object and from the seller's own report of it.

Programs written for older reading rules send both. A new installation cannot know such a program, so while a version's
rules are only assumed, each account is billed a unit from one of the two sources. The tools of LangChain's
messages have that guard under named rules 3 too, which did not always bill them.
"""

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from psycopg.types.json import Json

from oceanway.api.store import Row, Session
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading, tiers
from oceanway.usage.providers import beside, gemini, notes
from oceanway.usage.providers.counts import TOKEN_UNITS
from oceanway.usage.providers.members import as_dict

CLAIM: Final = "price_book_claim_v1"
TOKENS: Final = frozenset(TOKEN_UNITS)
_LANGCHAIN: Final = "langchain:"
"""Precedes the unit in the sources of that guard."""


class Source(NamedTuple):
    """Where a report has a unit from. The account and the price book have their stored names."""

    account: str
    price_book: str
    unit: str
    is_separate: bool


def read(reported: Mapping[str, Any], units: Collection[str], rules: int, *, is_assumed: bool) -> reading.Quantities:
    """As `reading.read`. If only the assumed rules ask for a price, the error names those that do not."""
    if rules == reading.WHOLE_RESPONSE:
        gemini.require_queries(reported, units, [*reported, *(as_dict(reported.get(beside.NAME)) or ())])
    try:
        return reading.read(reported, units, rules)
    except InvalidValue as error:
        is_avoidable = is_assumed and "no price" in error.reason and not tiers.tiered_units(units)
        if not is_avoidable or reading.billed_by_0_2(reported, units) is None:
            raise
        advice = "if your own units or price books bill it already, publish a version with rules=1 instead"
        raise InvalidValue(error.field, f"{error.reason}; {advice}") from None


def nested(reported: Mapping[str, Any], billed: Iterable[str], units: Collection[str], rules: int) -> dict[str, int]:
    """The billed units that older rules leave to the seller, each with the newest such rules."""
    found: dict[str, int] = {}
    if inner := {unit for unit in billed if unit not in reported and unit not in TOKENS}:
        tiered = tiers.tiered_units(units)  # which a program of rules 1 cannot have
        for older in range(reading.ALL_COUNTS if tiered else reading.TOP_LEVEL, rules):
            with suppress(InvalidValue):
                found |= dict.fromkeys(inner - tiered.keys() - reading.read(reported, units, older).keys(), older)
    return found


def separate(reported: Mapping[str, Any], billed: Collection[str], units: Collection[str]) -> list[str]:
    """The units of a report that has no model call of its own."""
    if TOKENS.isdisjoint(units) or any(tiers.Tiered.of(unit).unit in TOKENS for unit in billed):
        return []
    return [unit for unit in billed if unit in reported]


def of_run(terms: Row, reported: Mapping[str, Any], billed: Collection[str]) -> list[Source]:
    """The sources to claim for a report, given its row of `run_prices_v2`."""
    if not terms["is_rules_assumed"] or TOKENS.issuperset(billed):
        return []
    names, units = (terms["account"], terms["price_book"]), terms["prices"]
    inner = [Source(*names, unit, is_separate=False) for unit in nested(reported, billed, units, terms["rules"])]
    return inner + [Source(*names, unit, is_separate=True) for unit in separate(reported, billed, units)]


def of_langchain(terms: Row, reported: Mapping[str, Any], billed: Collection[str]) -> set[Source]:
    """As `of_run`, for the tools of LangChain's messages, or a separate report of such a tool."""
    if terms["rules"] != reading.WHOLE_RESPONSE or TOKENS.issuperset(billed):
        return set()
    names, units = (terms["account"], terms["price_book"]), terms["prices"]
    found = dict.fromkeys(notes.langchain_units(reported, units).values(), False)
    found |= dict.fromkeys(filter(reading.TOOL_UNIT.fullmatch, separate(reported, billed, units)), True)
    return {Source(*names, _LANGCHAIN + unit, is_separate) for unit, is_separate in found.items()}


def without(reported: dict[str, Any], taken: Collection[Source]) -> dict[str, Any]:
    """The report without the refused sources of `of_langchain`. Raises for a separate report."""
    if own := [one.unit.removeprefix(_LANGCHAIN) for one in taken if one.is_separate]:
        rule = "would be billed twice, because this account is billed it from LangChain's messages"
        advice = "stop reporting it separately, or give other uses another unit"
        raise InvalidValue(f"usage.{min(own)}", f"{rule}; {advice}")
    units = [one.unit.removeprefix(_LANGCHAIN) for one in taken]
    return notes.without_langchain(reported, units) if units else reported


def argument(wanted: Iterable[Source]) -> Json:
    """What `CLAIM` takes."""
    return Json([one._asdict() for one in wanted])


def refused(session: Session, wanted: Collection[Source]) -> set[Source]:
    """Claim the sources, and return those whose unit is billed from the other one."""
    return {Source(**row) for row in session.call(CLAIM, argument(wanted))} if wanted else set()


def require(session: Session, wanted: Collection[Source]) -> None:
    """Claim the sources, or raise."""
    if taken := refused(session, wanted):
        raise refusal(min(taken))


def refusal(source: Source) -> InvalidValue:
    """The error for a source that is refused."""
    other = "providers' usage objects" if source.is_separate else "reports of its own"
    return InvalidValue(
        f"usage.{source.unit}",
        f"may be billed twice, because this account is also billed it from {other}; publish a version with rules=3 "
        "if these are different uses, or else with rules=1 (rules=2 if it is outside the usage object)",
    )
