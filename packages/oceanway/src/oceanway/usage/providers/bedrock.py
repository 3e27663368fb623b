"""Reads the usage of Amazon Bedrock's Converse API. Cache counts are additional to the input count."""

from typing import Final

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import CACHE_WRITE, CACHED, INPUT, OUTPUT, Counts
from oceanway.usage.providers.fields import Fields

MARKERS: Final = frozenset({"inputTokens", "outputTokens"})


def read(usage: Fields) -> Counts:
    """The counts of a usage object."""
    counts = Counts()
    prompt, output = usage.count("inputTokens"), usage.count("outputTokens")
    if output and not prompt.field:
        raise InvalidValue(f"{usage.path}.inputTokens", "must not be empty when there are output tokens")
    counts.add(INPUT, prompt)
    counts.add(OUTPUT, output)
    counts.add(CACHED, usage.count("cacheReadInputTokens", "cacheReadInputTokenCount"))
    counts.add(CACHE_WRITE, usage.count("cacheWriteInputTokens", "cacheWriteInputTokenCount"))
    counts.check_total(usage.count("totalTokens"))
    for item in usage.items("cacheDetails"):
        counts.add_lifetime(item.text("ttl"), item.count("inputTokens"))
    return counts
