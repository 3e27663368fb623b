"""Amounts: exact products, half-even rounding to the minor unit, one spelling; bookings that add up (REF-37)."""

from decimal import Decimal
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import TypeAdapter

from oceanway.contracts.fields import Amount
from oceanway.pipeline.billing.ledger import price_of, rounded, text
from tests.kit.properties import examples


@pytest.mark.parametrize(
    ("quantity", "price", "currency", "amount"),
    [
        ("1", "0.005", "EUR", "0"),
        ("3", "0.005", "EUR", "0.02"),
        ("5", "0.005", "EUR", "0.02"),
        ("1", "0.015", "EUR", "0.02"),
        ("1", "0.025", "EUR", "0.02"),
        ("1.000000001", "0.025", "EUR", "0.03"),
        ("7", "0.5", "JPY", "4"),
        ("5", "0.5", "JPY", "2"),
        ("1", "0.0005", "BHD", "0"),
        ("3", "0.0005", "BHD", "0.002"),
        ("999999999999999999.999999999", "1", "EUR", "1000000000000000000"),
    ],
)
def test_a_statement_is_rounded_half_to_even_in_the_minor_unit_of_its_currency(
    quantity: str, price: str, currency: str, amount: str
) -> None:
    """The ledger keeps the exact product; `rounded` is for statements."""
    product = price_of(Decimal(quantity), Decimal(price), currency)
    assert Fraction(product) == Fraction(quantity) * Fraction(price)
    assert text(rounded(product, currency)) == amount


@given(st.decimals(min_value=-(10**15), max_value=10**15, places=9, allow_nan=False))
@settings(max_examples=examples(30))
def test_every_amount_has_the_one_spelling_that_contracts_accept(value: Decimal) -> None:
    """What `text` writes is an `Amount`, and reads back as the same number."""
    spelled = text(value)
    assert TypeAdapter(Amount).validate_python(spelled) == spelled
    assert Decimal(spelled) == value
    assert abs(rounded(value, "EUR") - value) <= Decimal("0.005")
