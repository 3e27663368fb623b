"""Numbers as they enter, and batches with a bad item."""

from decimal import Decimal

import psycopg
import pytest

from oceanway.contracts.errors import InvalidValue
from oceanway.contracts.money import parse_amount, parse_price, parse_quantity, text
from oceanway.pipeline.works.isolation import isolated

PLACES = {parse_amount: 27, parse_price: 18, parse_quantity: 9}


@pytest.mark.req("REF-37")
@pytest.mark.parametrize("parse", PLACES)
def test_equal_spellings_are_equal(parse):
    """Trailing zeros do not count as places, and the largest number survives."""
    spellings = ["1.5e-7", "+.00000015", "15E-8", "0.00000015" + "0" * 40, 1.5e-7, Decimal("1.50E-7")]
    assert {text(parse(one)) for one in spellings} == {"0.00000015"}
    assert {text(parse(one)) for one in ("-0", 0, "0e999")} == {"0"}
    largest = "9" * 18 + "." + "9" * PLACES[parse]
    assert text(parse(largest)) == largest


@pytest.mark.parametrize("parse", PLACES)
def test_anything_else_is_refused_by_field(parse):
    """This includes what `Decimal` itself would accept."""
    texts = ["", "NaN", "inf", "1_0", " 1", "1\n", "1,5", "\u0663", "-1", "1e18", "1e-999999999", "1" * 10**6]
    for value in [*texts, f"1e-{PLACES[parse] + 1}", True, None, [1], float("nan"), Decimal("sNaN"), 10**5000]:
        with pytest.raises(InvalidValue, match=r"^fee: must "):
            parse(value, "fee")


def test_a_failing_item_is_postponed_alone():
    """The others keep their results and order; a lost database fails the batch."""
    found = isolated([1, 0, 2, 4, 0], lambda part: [4 // one for one in part], lambda _, error: type(error))
    assert found == [4, ZeroDivisionError, 2, 1, ZeroDivisionError]

    def lost(_):
        raise psycopg.OperationalError

    with pytest.raises(psycopg.OperationalError):
        isolated([1, 2], lost, lambda _, error: error)
