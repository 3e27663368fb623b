"""Compares what the provider served with what OceanWay billed. It shares no code with either."""

from collections import Counter, defaultdict
from decimal import Decimal

PRICES = {  # per million fresh input, cached input and output tokens
    "gpt": ("2.5", "1.25", "10"),
    "flaky": ("7", "3", "21"),
    "spare": ("0.15", "0.075", "0.6"),
    "claude": ("3", "0.3", "15"),
    "llama": ("0.59", "0.11", "0.79"),
    "running": ("0.5", "0.1", "0.7"),
    "gemini-pro": ("1.25", "0.31", "10"),
    "nova": ("0.8", "0.2", "3.2"),
    "anthropic.claude": ("3.3", "0.33", "16.5"),
    "shadow": ("1", "1", "1"),
    "embed": ("0.02",),
}
FULL = {  # each kind of count, its unit, and the price of a million; the service tier flex costs half
    "fresh": ("input_tokens", 2),
    "fetched": ("input_tokens", 2),
    "cached": ("cached_input_tokens", Decimal("0.2")),
    "written": ("cache_write_tokens", 3),
    "kept": ("cache_write_1h_tokens", 5),
    "output": ("output_tokens", 11),
    "reasoning": ("reasoning_tokens", 13),
    "unnamed": ("unitemized_tokens", 17),
    "searches": ("web_search_requests", 7000),
}


def full_cost(served):
    """The price of one answer in the price book `full`."""
    total = sum(Decimal(price) * getattr(served, count) for count, (_, price) in FULL.items()) / 10**6
    return total / 2 if served.option == "flex" else total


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


def overdrafts(made, served, runs, funds, callers):
    """Yield a fault for each account that was served more than its funds and what its calls in flight can add.

    A call adds its excess over its hold. One that was never billed is still in flight, and so can be one per caller.
    """
    holds, totals = Counter(), Counter()
    for run in runs:
        holds[int(run.tags["key_alias"])] += run.reserved if run.total or run.outcome == "expired" else 0
        totals[int(run.tags["key_alias"])] += run.total
    for account, paid in funds.items():
        worth = {number: sum(map(cost, served.get(number, ()))) for number in made if made[number][0] == account}
        excess = {number: max(worth[number] - holds[number], 0) for number in worth}
        unbilled = sum(excess[number] for number in worth if not totals[number])
        allowed = paid + unbilled + sum(sorted(excess[number] for number in worth if totals[number])[-callers:])
        if sum(worth.values()) > allowed:
            yield f"{account} was served {sum(worth.values())}, but its funds and calls in flight allow {allowed}"


def unpaid_cash(paid, refundable):
    """Yield a fault for each account that could get back more than it paid."""
    for account, amount in paid.items():
        if refundable[account] > amount:
            yield f"{account} paid {amount}, but {refundable[account]} is refundable"
