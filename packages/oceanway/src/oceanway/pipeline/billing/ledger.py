"""Computes charges, and rounds them for statements (REF-37)."""

from collections.abc import Mapping
from decimal import ROUND_HALF_EVEN, Context, Decimal
from types import MappingProxyType
from typing import Final

from oceanway.contracts.money import exact, text

__all__ = ["MINOR_UNITS", "MINOR_UNITS_DEFAULT", "price_of", "rounded", "text"]

MINOR_UNITS: Final[Mapping[str, int]] = MappingProxyType(
    {
        **dict.fromkeys(("BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "VND"), 0),
        **dict.fromkeys(("VUV", "XAF", "XOF", "XPF"), 0),
        **dict.fromkeys(("BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"), 3),
    }
)
"""Decimal places of the currencies that do not have two (ISO 4217)."""

MINOR_UNITS_DEFAULT: Final = 2

_ROUNDING: Final = Context(prec=80, rounding=ROUND_HALF_EVEN)


def rounded(value: Decimal, currency: str) -> Decimal:
    """Round to the currency's minor unit, half to even. Only statements round (REF-37)."""
    digits = MINOR_UNITS.get(currency, MINOR_UNITS_DEFAULT)
    return value.quantize(Decimal(1).scaleb(-digits), context=_ROUNDING)


def price_of(quantity: Decimal, unit_price: Decimal, currency: str | None = None) -> Decimal:
    """Return the exact product of quantity and unit price, in any currency (REF-37)."""
    _ = currency
    with exact():
        return quantity * unit_price
