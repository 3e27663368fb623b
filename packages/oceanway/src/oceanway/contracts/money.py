"""Exact decimal arithmetic, and validation of the numbers that enter OceanWay (REF-37).

An amount has as many decimal places as a quantity and a price together, so no product is ever rounded.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from decimal import Context, Decimal, Inexact, InvalidOperation, localcontext
from typing import Final

from oceanway.contracts.errors import InvalidValue
from seapost.errors import ContractError
from seapost.internal import check_identifier

INTEGER_DIGITS_MAX: Final = 18
QUANTITY_PLACES_MAX: Final = 9
PRICE_PLACES_MAX: Final = 18
AMOUNT_PLACES_MAX: Final = QUANTITY_PLACES_MAX + PRICE_PLACES_MAX
LIMIT: Final[int] = 10**INTEGER_DIGITS_MAX
"""Every number is smaller than this in magnitude."""

_TEXT_LENGTH_MAX: Final = 100
_NUMBER: Final = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]{1,4})?")
_CURRENCY: Final = re.compile(r"[A-Z]{3}")
_EXACT: Final = Context(prec=120, traps=[Inexact, InvalidOperation])


def exact() -> AbstractContextManager[Context]:
    """A block in which decimal arithmetic raises instead of rounding; Python's default keeps only 28 digits."""
    return localcontext(_EXACT)


def total(amounts: Iterable[Decimal]) -> Decimal:
    """The exact sum."""
    with exact():
        return sum(amounts, Decimal(0))


def difference(amount: Decimal, less: Decimal) -> Decimal:
    """The exact difference."""
    return _EXACT.subtract(amount, less)


def text(amount: Decimal) -> str:
    """The canonical text: no exponent, no redundant zeros, no negative zero."""
    if not amount:
        return "0"
    spelled = format(amount, "f")
    return spelled.rstrip("0").rstrip(".") if "." in spelled else spelled


def parse_amount(value: object, field: str = "amount", *, positive: bool = False, signed: bool = False) -> Decimal:
    """An amount of money, by default at least 0, from text or a number; raises `InvalidValue`."""
    number = _parse(value, field, AMOUNT_PLACES_MAX, signed=signed or positive)
    if positive and number <= 0:
        raise InvalidValue(field, "must be greater than 0")
    return number


def parse_price(value: object, field: str = "unit_price") -> Decimal:
    """The price of one unit, at least 0; raises `InvalidValue`."""
    return _parse(value, field, PRICE_PLACES_MAX)


def parse_quantity(value: object, field: str = "quantity") -> Decimal:
    """A quantity of usage, at least 0; raises `InvalidValue`."""
    return _parse(value, field, QUANTITY_PLACES_MAX)


def parse_currency(value: object, field: str = "currency") -> str:
    """A currency code in the form of ISO 4217; raises `InvalidValue`."""
    if not isinstance(value, str) or not _CURRENCY.fullmatch(value):
        raise InvalidValue(field, "must be three capital letters, such as USD")
    return value


def parse_identifier(value: object, field: str) -> str:
    """A unit, account, price book or other name that is stored in documents; raises `InvalidValue`."""
    if not isinstance(value, str):
        raise InvalidValue(field, "must be text")
    try:
        check_identifier(value)
    except ContractError as error:
        raise InvalidValue(field, error.message) from None
    return value


def _parse(value: object, field: str, places: int, *, signed: bool = False) -> Decimal:
    is_digits = type(value) is str and len(value) <= INTEGER_DIGITS_MAX and value.isascii() and value.isdigit()
    if is_digits or (type(value) is int and 0 <= value < LIMIT):  # most counts, and imports parse millions
        return Decimal(str(value))
    too_large = f"must have at most {INTEGER_DIGITS_MAX} digits before the decimal point"
    if isinstance(value, int) and abs(value) >= LIMIT:  # `str` refuses very long integers
        raise InvalidValue(field, too_large)
    # A float is read as its shortest representation, which is what the caller wrote.
    spelled = str(value) if isinstance(value, str | int | float | Decimal) else ""
    if len(spelled) > _TEXT_LENGTH_MAX or not _NUMBER.fullmatch(spelled):
        raise InvalidValue(field, "must be a finite decimal number, such as 0.5 or 1.5e-7")
    number = Decimal(spelled)
    if number < 0 and not signed:
        raise InvalidValue(field, "must not be negative")
    if number.copy_abs() >= LIMIT:
        raise InvalidValue(field, too_large)
    canonical = text(number)
    if len(canonical.partition(".")[2]) > places:
        raise InvalidValue(field, f"must have at most {places} decimal places")
    return Decimal(canonical)


def sums(amounts: Sequence[tuple[str, Decimal]], written: Callable[[Decimal], str] = text) -> str:
    """The total of each currency, as in `2 EUR and 0.5 USD`."""
    totals = {code: total(amount for own, amount in amounts if own == code) for code in sorted(dict(amounts))}
    return " and ".join(f"{written(amount)} {code}" for code, amount in totals.items()) or "nothing"
