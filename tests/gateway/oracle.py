"""Compares what the provider served with what OceanWay billed. It shares no code with either."""

from collections import Counter, defaultdict
from decimal import Decimal

PRICES = {  # per million fresh input, cached input and output tokens
    "gpt": ("2.5", "1.25", "10"),
    "flaky": ("7", "3", "21"),
    "spare": ("0.15", "0.075", "0.6"),
    "claude": ("3", "0.3", "15"),
    "llama": ("0.59", "0.11", "0.79"),
    "embed": ("0.02",),
}


def cost(served):
    """The price of one answer."""
    return sum(Decimal(price) * count for price, count in zip(PRICES[served.model], served[1:], strict=False)) / 10**6


def compare(made, served, runs, listed, excused):
    """Yield each fault.

    Args:
        made: each call's account and kind, by number.
        listed: the IDs of the runs that are listed for review.
        excused: the calls that may be listed instead of billed.
    """
    by_call = defaultdict(list)
    for run in runs:
        by_call[int(run.tags["key_alias"])].append(run)
    for number in made.keys() | by_call.keys():
        account, kind = made.get(number, (None, "refused"))
        owed = Counter((account, one.model, cost(one)) for one in served.get(number, ()))
        billed = Counter((run.account, run.price_book, run.total) for run in by_call[number] if run.total)
        reviews = sum(run.id in listed for run in by_call[number])
        if billed - owed:
            yield f"call {number} {kind}: billed {list(billed.elements())}, but served {list(owed.elements())}"
        elif (owed - billed).total() > reviews:
            yield f"call {number} {kind}: served {list((owed - billed).elements())}, neither billed nor listed"
        elif reviews and number not in excused:
            yield f"call {number} {kind}: listed for review without a cause"
