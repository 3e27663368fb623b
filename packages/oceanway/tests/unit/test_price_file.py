"""LiteLLM's price file becomes exact prices, and whatever cannot be represented is named."""

import json
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from oceanway.client import PriceBook
from oceanway.contracts.errors import InvalidValue
from oceanway.imports.prices import plan

IN, OUT = "input_cost_per_token", "output_cost_per_token"
SEARCH = "search_context_cost_per_query"
NOW = datetime(2026, 3, 1, tzinfo=UTC)


def planned(entry, published=(), **options):
    """The plan for a file with the model `m`, given as an object or as JSON."""
    text = entry if isinstance(entry, str) else json.dumps(entry)
    content = f'{{"sample_spec": {{}}, "other": {{"{IN}": 7}}, "m": {text}}}'.encode("utf-16")
    return plan(content, published, effective_at=NOW, models=["m"], **options)


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ({IN: 0, OUT: 0.0, "max_tokens": 5, "cost": None}, {"input_tokens": 0, "output_tokens": 0}),
        ({"alias_of": "other"}, {"input_tokens": 7}),
        (
            {IN: 1, f"{IN}_above_200k_tokens_batches": 2, "cache_creation_input_token_cost_above_1hr": 3},
            {"input_tokens": 1, "input_tokens__batch__above_200k": 2, "cache_write_1h_tokens": 3},
        ),
        (
            {IN: 1, f"{IN}_above_200k_tokens": 2, "litellm_provider": "xai"},
            {"input_tokens": 1, "input_tokens__above_199999": 2},
        ),
        (
            {"tiered_pricing": [{"range": [0, 32000.0], IN: 1}, {"range": [32000.0, 64000], IN: 2}]},
            {"input_tokens": 1, "input_tokens__above_32k": 2},
        ),
        (
            {OUT: 2, f"{OUT}_flex": 1, "output_cost_per_reasoning_token": 2},
            {"output_tokens": 2, "output_tokens__flex": 1},
        ),
        (
            {IN: 1, "search_context_cost_per_query": {"low": 5, "high": 5}, "provider_specific_entry": {"fast": 6}},
            {"input_tokens": 1, "input_tokens__fast": 6, "web_search_requests": 5},
        ),
        ({IN: 1, SEARCH: 5, "litellm_provider": "gemini"}, {"input_tokens": 1, "web_search_prompts": 5}),
        (
            {IN: 1, SEARCH: 5, "litellm_provider": "gemini", "web_search_billing_unit": "per_query"},
            {"input_tokens": 1, "web_search_requests": 5},
        ),
        ({IN: 1, "cache_read_input_token_cost_batches": 0.0}, {"input_tokens": 1}),
        ({IN: 0, "input_cost_per_query": 2}, {"search_units": 2}),
        ({"input_cost_per_second": 0, "output_cost_per_second": 2}, {"seconds": 2}),
    ],
)
def test_fields_become_units(entry, expected):
    """Tiers, aliases and surcharges are spelled out as units."""
    found = planned(entry)
    assert ([change.new.prices for change in found.changes], found.skipped) == ([expected], [])


def test_prices_are_exact_and_rounding_is_reported():
    """No float is involved, in the file or in the markup."""
    found = planned(f'{{"{IN}": 1234567.123456789012345, "{OUT}": 1.1e-7}}', markup_percent=Decimal(10))
    expected = {"input_tokens": Decimal("1358023.8358024679135795"), "output_tokens": Decimal("0.000000121")}
    assert (found.changes[0].new.prices, found.rounded) == (expected, [])
    found = planned(f'{{"{IN}": 4.0000000000000003e-07}}')
    assert (found.changes[0].new.prices, found.rounded) == ({"input_tokens": Decimal("4e-7")}, ["m"])


@pytest.mark.parametrize(
    "fields",
    [
        {"input_cost_per_request": 1},
        {"output_cost_per_image": 1},
        {"off_peak_pricing": {IN: 1}},
        {"regional_uplift_multiplier": 1.1},
        {"web_search_billing_unit": "per_day"},
        {"search_context_cost_per_query": {"low": 1, "high": 2}},
        {"tiered_pricing": [{"range": [5, 9], IN: 1}]},
        {f"{OUT}_flex": 1},
        *({"scheduled_pricing": one} for one in ({IN: 2}, [{IN: 2}], [{"effective_at": "soon"}], [7], "2027")),
        *({OUT: value} for value in (-1, True, "1,5", float("nan"), 1e300)),
    ],
)
def test_a_field_without_a_unit_skips_its_model_unless_ignored(fields):
    """Either way the field is named."""
    (name,) = fields
    found = planned({IN: 1} | fields)
    assert (found.changes, [gap.field for gap in found.skipped]) == ([], [name])
    found = planned({IN: 1} | fields, ignore_fields=[name])
    assert (found.changes[0].new.prices, [gap.field for gap in found.ignored]) == ({"input_tokens": 1}, [name])


@pytest.mark.parametrize(
    "fields",
    [
        {"fedramp_uplift_multiplier": 1.1},
        {"search_free_requests": {"count": 5}},
        {"output_cost_per_character": 0},
        {"background_completion_window_discount_multiplier_2h": 0.7},
    ],
)
def test_a_field_that_no_ordinary_call_needs_is_only_named(fields):
    """The model is imported without options."""
    found = planned({IN: 1} | fields)
    assert (found.changes[0].new.prices, [gap.field for gap in found.ignored]) == ({"input_tokens": 1}, list(fields))


def test_announced_changes_add_up_in_the_order_of_their_times():
    """A null removes a price, a time without an offset is in UTC, and a field without a unit skips the model."""
    changes = [{"effective_at": "2900-01-01T00:00:00", OUT: None}, {"effective_at": "2900-01-01T00:00+01:00", IN: 3}]
    entry = {IN: 1, OUT: 2, "scheduled_pricing": changes}
    assert [(one.new.effective_at, one.new.prices) for one in planned(entry).changes] == [
        (NOW, {"input_tokens": 1, "output_tokens": 2}),
        (datetime(2899, 12, 31, 23, tzinfo=UTC), {"input_tokens": 3, "output_tokens": 2}),
        (datetime(2900, 1, 1, tzinfo=UTC), {"input_tokens": 3}),
    ]
    changes[0]["input_cost_per_request"] = 1
    assert (planned(entry).changes, planned(entry).skipped[0].field) == ([], "input_cost_per_request")


@pytest.mark.req("REF-64")
def test_a_model_with_only_zeros_is_published_by_its_exact_name_alone():
    """A book that is free already is unchanged, and a paid one stays paid."""
    content = json.dumps({"m": {IN: 0}}).encode()
    free, paid = (PriceBook(name="m", version="1", currency="USD", prices={"input_tokens": one}) for one in (0, 1))
    for published, models in (([], []), ([], ["m*"]), ([paid], [])):
        found = plan(content, published, effective_at=NOW, models=models)
        assert (found.changes, "exact name" in found.skipped[0].reason) == ([], True)
    assert plan(content, [], effective_at=NOW, models=["*", "m"]).free == ["m"]
    assert plan(content, [free], effective_at=NOW).unchanged == ["m"]


def test_a_model_that_cannot_be_imported_is_named():
    """Nothing becomes free by accident, and a book keeps its currency."""
    euro = PriceBook(name="m", version="1", currency="EUR", prices={"input_tokens": 1})
    for found, reason in (
        (planned({"mode": "chat"}), "no price"),
        (planned({IN: 0, "output_cost_per_clip": {"5s": 1}}, ignore_fields=["*"]), "no price"),
        (planned({IN: 1e-30}), "below"),
        (planned({IN: 1}, [euro]), "EUR"),
        (planned(f'{{"{IN}": 1}}, "m": {{"{IN}": 2}}'), "twice"),
        (planned({IN: 1} | {f"{IN}_above_{n}k_tokens": n for n in range(1, 65)}), "at most 64"),
    ):
        assert not found.changes
        assert reason in found.skipped[0].reason


@pytest.mark.parametrize(
    "content", [b"", b"[]", b'{"a": 1}', b"\xff{", b"model,price", b'{"x": {"%s": 1}}' % IN.encode()]
)
def test_another_file_or_an_unmatched_filter_is_refused(content):
    """Importing nothing is no success."""
    with pytest.raises(InvalidValue, match=r"price file|matches no model"):
        plan(content, [], effective_at=NOW, models=["m"])
