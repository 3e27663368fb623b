"""What reading rules 3 add, and fees per prompt."""

import pytest

from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading

IN, OUT, SEARCHES = "input_tokens", "output_tokens", "web_search_requests"
CHAT = {"prompt_tokens": 9, "completion_tokens": 4}
LIVE = {"promptTokenCount": 9, "responseTokenCount": 4, "totalTokenCount": 13}
SEARCHING = CHAT | {"prompt_tokens_details": {SEARCHES: 3}}


@pytest.mark.parametrize(
    ("reported", "before", "now"),
    [
        (LIVE | {"thoughtsTokenCount": 3}, {}, {OUT: 7}),
        (LIVE | {"thoughtsTokenCount": 3, "totalTokenCount": 16}, {OUT: 7}, {OUT: 7}),
        (CHAT | {"beside_usage": {SEARCHES: 2}}, {}, {SEARCHES: 2}),
        ({IN: 9, OUT: 4, "beside_usage": {SEARCHES: 2}}, {}, {SEARCHES: 2}),
        (SEARCHING | {"beside_usage": {SEARCHES: 2}}, {SEARCHES: 3}, {SEARCHES: 3}),
        (CHAT | {"beside_usage": {"svg": [CHAT, CHAT]}}, {}, {f"svg_{IN}": 18, f"svg_{OUT}": 8}),
    ],
)
def test_rules_3_bill_more_and_rules_2_as_before(reported, before, now):
    """A tool that the usage object counts is billed once."""
    units = IN, OUT, SEARCHES, f"svg_{IN}", f"svg_{OUT}"
    assert [reading.read(reported, units, rules) for rules in (2, 3)] == [
        {IN: 9, OUT: 4} | one for one in (before, now)
    ]


@pytest.mark.parametrize(
    ("reported", "reason"),
    [
        (CHAT | {"beside_usage": {"file_search_requests": 1}}, "add file_search_requests"),
        (CHAT | {"beside_usage": {"svg": [CHAT]}}, "add svg_input_tokens"),
        (CHAT | {"beside_usage": 5}, "must be an object"),
        (CHAT | {"data_residency": "eu"}, "add input_tokens__eu"),
        ({"billed_units": {IN: None, OUT: 4}}, "must not be empty"),
    ],
)
def test_usage_without_a_price_is_refused(reported, reason):
    """The error names what is missing."""
    with pytest.raises(InvalidValue, match=reason):
        reading.read(reported, (IN, OUT), 3)


def test_a_fee_per_prompt_is_paid_once():
    """Bare quantities of several searches could be those of several prompts."""
    units = IN, OUT, "web_search_prompts"
    for reported in (SEARCHING, {IN: 9, OUT: 4, SEARCHES: 1}):
        assert reading.read(reported, units, 3) == {IN: 9, OUT: 4, "web_search_prompts": 1}
    with pytest.raises(InvalidValue, match="has no price"):
        reading.read({SEARCHES: 3}, units, 3)
