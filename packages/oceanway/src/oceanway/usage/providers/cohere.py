"""Reads Cohere's `usage` or `meta`. Cohere charges for `billed_units`, and only informs about the other counts."""

from typing import Final

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import INPUT, OUTPUT, Counts
from oceanway.usage.providers.fields import Fields

MARKERS: Final = frozenset({"billed_units"})


def read(usage: Fields) -> Counts:
    """The counts of a usage object. Other billed units, such as `search_units`, keep their names."""
    counts = Counts()
    for billed in usage.objects("billed_units"):
        prompt, output = billed.count(INPUT), billed.count(OUTPUT)
        if output and not prompt.field:
            raise InvalidValue(f"{billed.path}.{INPUT}", "must not be empty when there are output tokens")
        counts.add(INPUT, prompt)
        counts.add(OUTPUT, output)
        counts.add_extra(billed.count("image_tokens"), "input_image_tokens", "image_tokens")
        usage.skip("tokens", "cached_tokens")
    return counts
