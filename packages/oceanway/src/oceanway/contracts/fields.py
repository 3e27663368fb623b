"""The field types that OceanWay adds to Seapost's: money, quantities, reasons and versions (section 0.2, REF-02)."""

from typing import Annotated, Final

from pydantic import Field

from oceanway.contracts.money import AMOUNT_PLACES_MAX, INTEGER_DIGITS_MAX, PRICE_PLACES_MAX, QUANTITY_PLACES_MAX
from seapost.internal import INTEGER_MAX

NUMBER_LENGTH_MAX: Final = len("-.") + INTEGER_DIGITS_MAX + AMOUNT_PLACES_MAX


def _pattern(places: int, sign: str = "") -> str:
    """The pattern of a canonical decimal: no exponent, no redundant zeros, and no sign on zero."""
    fraction = rf"\.[0-9]{{0,{places - 1}}}[1-9]"
    return rf"^(0|{sign}([1-9][0-9]{{0,{INTEGER_DIGITS_MAX - 1}}}({fraction})?|0{fraction}))$"


Quantity = Annotated[str, Field(pattern=_pattern(QUANTITY_PLACES_MAX), max_length=NUMBER_LENGTH_MAX)]
"""Usage, at least zero."""

UnitPrice = Annotated[str, Field(pattern=_pattern(PRICE_PLACES_MAX), max_length=NUMBER_LENGTH_MAX)]
"""The price of one unit, at least zero."""

UnsignedAmount = Annotated[str, Field(pattern=_pattern(AMOUNT_PLACES_MAX), max_length=NUMBER_LENGTH_MAX)]
"""Money, at least zero."""

Amount = Annotated[str, Field(pattern=_pattern(AMOUNT_PLACES_MAX, "-?"), max_length=NUMBER_LENGTH_MAX)]
"""Money, which may be negative."""

Currency = Annotated[str, Field(pattern=r"^[A-Z]{3}$")]
"""ISO 4217, such as `EUR`."""

ReasonCode = Annotated[str, Field(pattern=r"^[a-z][a-z0-9_]{2,63}$")]
"""A reason code from a fixed set, without sensitive data (REF-34)."""

StateVersion = Annotated[int, Field(ge=0, le=INTEGER_MAX)]
Generation = Annotated[int, Field(ge=0, le=INTEGER_MAX)]
AttemptNumber = Annotated[int, Field(ge=1, le=INTEGER_MAX)]

FencingToken = Annotated[str, Field(pattern=r"^[1-9][0-9]{0,18}$")]
"""A decimal string, strictly increasing with each lease; only equality is ever compared (REF-09)."""
