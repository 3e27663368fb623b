"""`oceanway prices import` replaces the seller's own prices only on request."""

import json
from datetime import date
from decimal import Decimal

import pytest

pytestmark = pytest.mark.req("REF-64")


@pytest.fixture
def imported(oceanway, tmp_path):
    """Import one price for the seller's book `mini` and for the new book `large`."""

    def imported(price, *options, typed=None, announced=None):
        path, entry = tmp_path / "prices.json", {"input_cost_per_token": price}
        if announced:
            entry["scheduled_pricing"] = [{"effective_at": "2900-01-01T00:00:00Z", "input_cost_per_token": announced}]
        path.write_text(json.dumps(dict.fromkeys(("mini", "large"), entry)))
        return oceanway("prices", "import", str(path), *options, typed=typed)

    return imported


def test_the_printed_way_back_restores_the_prices(client, imported):
    """Restored prices are the seller's own again, and imported ones never are."""
    own = client.price_book("mini").prices
    for price in (1e-6, 2e-6):
        code, _, notes = imported(price, "--yes")
        assert (code, client.price_book("mini").prices) == (0, {"input_tokens": Decimal(str(price))})
        assert "output_tokens, per 1,000,000: 0.6 -> no price" in notes
        assert ("your own prices of mini" in notes, "large" in notes) == (True, False)
        exec(notes.partition("in Python:")[2], {})  # noqa: S102
        assert client.price_book("mini").prices == own


def prices(client, name):
    """Of an input token: now, and after the announced change."""
    return [client.price_book(name, at=at).prices["input_tokens"] for at in (None, date(2900, 1, 2))]


def test_an_import_that_cannot_ask_skips_them(client, imported):
    """With their announced changes. Its preview says the same, and the other models are published."""
    own = client.price_books("mini")
    for options in (["--dry-run"], []):
        code, out, notes = imported(1, *options, announced=2)
        assert (code, "pass --yes to replace them" in out, notes) == (7, True, "")
    assert (client.price_books("mini"), prices(client, "large")) == (own, [1, 2])


def test_an_announced_price_does_not_end_a_later_version_of_the_seller(client, imported):
    """Nor does a copy of the seller's earlier version. Publishing an old version again changes nothing."""
    imported(1, "--model=large", announced=2)
    for price in (5, 7, 5):
        client.publish_prices("large", {"input_tokens": price}, version=f"own-{price}")
    assert (imported(1, announced=2)[0], prices(client, "large")) == (7, [7, 7])
    notes = imported(1, "--yes", "--model=large")[2]
    client.publish_prices("large", {"input_tokens": 7}, version="own-7")
    assert prices(client, "large") == [1, 1]
    exec(notes.partition("in Python:")[2], {})  # noqa: S102
    assert prices(client, "large") == [7, 7]


def test_a_version_for_a_past_period_changes_no_future_price(client, imported):
    """The next import finds nothing of the seller's in its way."""
    imported(2, "--model=large", announced=4)
    client.publish_prices("large", {"input_tokens": 1}, version="last-year", effective_at=date(2025, 1, 1))
    assert (prices(client, "large"), imported(2, "--model=large", announced=4)[0]) == ([2, 4], 0)


def test_only_the_prices_that_the_seller_changes_override_an_announcement(client, oceanway, tmp_path):
    """Each step replaces the one before, and can be repeated. A version with the announced date cancels the change."""
    rise = {"effective_at": "2900-01-01T00:00:00Z", "input_cost_per_token": 4, "output_cost_per_token": 8}
    entry = {"input_cost_per_token": 2, "output_cost_per_token": 4, "scheduled_pricing": [rise]}
    (path := tmp_path / "prices.json").write_text(json.dumps({"large": entry}))
    assert oceanway("prices", "import", str(path))[0] == 0
    steps = [  # input, output and searches: what is published, from when, and what applies after the announced date
        ((2, 4, 9), None, (4, 8, 9)),
        ((3, 4, 9), None, (3, 8, 9)),
        ((3, 4), None, (3, 8)),
        ((3, 4, 7), date(2800, 1, 1), (3, 8, 7)),
        ((3, 4), date(2900, 1, 1), (3, 4)),
    ]
    units = "input_tokens", "output_tokens", "web_search_requests"
    for number, (own, start, expected) in [*enumerate(steps), (0, (*steps[0][:2], (3, 4)))]:
        tens = {unit: price * 10 for unit, price in zip(units, own, strict=False)}
        for _ in range(2):
            client.publish_prices("large", tens, per=10, version=f"own-{number}", effective_at=start)
            assert client.price_book("large", at=date(2900, 1, 2)).prices == dict(zip(units, expected, strict=False))


def test_the_seller_keeps_a_future_version(client, imported):
    """An import corrects the present, and an own version ends at the seller's next one."""
    imported(1, "--model=large")
    client.publish_prices("large", {"input_tokens": 9}, version="later", effective_at=date(2800, 1, 1))
    assert (imported(3, "--model=large")[0], prices(client, "large")) == (0, [3, 9])
    assert (imported(4, "--model=large", announced=6)[0], prices(client, "large")) == (7, [4, 9])
    client.publish_prices("large", {"input_tokens": 8}, version="now")
    assert prices(client, "large") == [8, 9]


@pytest.mark.parametrize(("options", "typed"), [((), "y\n"), (("--yes",), "")])
def test_a_terminal_is_asked_before_anything_is_published(client, imported, options, typed):
    """The default is no. A preview does not ask, and neither does an import that replaces only imported prices."""
    assert [imported(1e-6, typed="\n")[0], imported(1e-6, "--dry-run", typed="")[0]] == [130, 0]
    assert len(client.price_books()) == 1
    assert [imported(1e-6, *options, typed=typed)[0], imported(2e-6, typed="")[0]] == [0, 0]
    assert len(client.price_books()) == 5
