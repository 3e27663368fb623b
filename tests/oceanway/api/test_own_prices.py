"""`oceanway prices import` names the seller's own prices before it replaces them."""

import json
from decimal import Decimal

import pytest


@pytest.fixture
def imported(oceanway, tmp_path):
    """Import one price for the seller's book `mini` and for the new book `large`."""

    def imported(price, *options, typed=None):
        path = tmp_path / "prices.json"
        path.write_text(json.dumps({name: {"input_cost_per_token": price} for name in ("mini", "large")}))
        return oceanway("prices", "import", str(path), *options, typed=typed)

    return imported


def test_the_printed_way_back_restores_the_prices(client, imported):
    """A script is not asked. Restored prices are the seller's own again, and imported ones never are."""
    own = client.price_book("mini").prices
    for price in (1e-6, 2e-6):
        code, _, notes = imported(price)
        assert (code, client.price_book("mini").prices) == (0, {"input_tokens": Decimal(str(price))})
        assert "output_tokens, per 1,000,000: 0.6 -> no price" in notes
        assert ("your own prices of mini" in notes, "large" in notes) == (True, False)
        exec(notes.partition("in Python:")[2], {})  # noqa: S102
        assert client.price_book("mini").prices == own


@pytest.mark.parametrize(("options", "typed"), [((), "y\n"), (("--yes",), "")])
def test_a_terminal_is_asked_before_anything_is_published(client, imported, options, typed):
    """The default is no. A preview does not ask, and neither does an import that replaces only imported prices."""
    assert [imported(1e-6, typed="\n")[0], imported(1e-6, "--dry-run", typed="")[0]] == [130, 0]
    assert len(client.price_books()) == 1
    assert [imported(1e-6, *options, typed=typed)[0], imported(2e-6, typed="")[0]] == [0, 0]
    assert len(client.price_books()) == 5
