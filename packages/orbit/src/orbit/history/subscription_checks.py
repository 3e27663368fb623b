"""H3, H4 and H12: a subscription receives the right results, respects its window, and is idle while paused."""

from bisect import bisect_right
from collections import defaultdict
from datetime import datetime

from orbit.history.operations import DATABASE, Claim, DeliveryFact, ResultFact, SubscriptionFact, Switch
from orbit.history.reading import History
from orbit.history.verdict import Invariant, Verdict
from orbit.model.states import DeliveryState

H3, H4, H12 = Invariant.H3, Invariant.H4, Invariant.H12


def check_subscriptions(history: History, verdict: Verdict) -> None:
    """Check each subscription against H3, H4 and H12."""
    deliveries: defaultdict[str, list[DeliveryFact]] = defaultdict(list)
    for delivery in history.deliveries:
        deliveries[delivery.subscription].append(delivery)
    by_queue: defaultdict[str, list[ResultFact]] = defaultdict(list)
    for result in sorted(history.results, key=lambda each: each.sequence):
        by_queue[result.queue].append(result)
    for subscription in history.subscriptions:
        own = deliveries[subscription.subscription]
        _check_completeness(
            subscription, own, by_queue[subscription.queue], history.retained_from(subscription.namespace), verdict
        )
        _check_window(subscription, own, verdict)
    _check_reported_windows(history, verdict)
    _check_claimed_prefix(history, by_queue, verdict)
    _check_pauses(history, verdict)


def _matching(subscription: SubscriptionFact, queue: list[ResultFact], last: int) -> dict[int, str]:
    """Return the events, by sequence, that a subscription must receive up to `last`; `queue` must be sorted."""
    first = bisect_right(queue, subscription.from_sequence, key=lambda result: result.sequence)
    end = bisect_right(queue, last, key=lambda result: result.sequence)
    wanted = frozenset(subscription.types)
    return {
        result.sequence: result.event
        for result in queue[first:end]
        if result.event_type in wanted and subscription.application in {None, result.application}
    }


def _check_completeness(
    subscription: SubscriptionFact,
    deliveries: list[DeliveryFact],
    queue: list[ResultFact],
    retained_from: int,
    verdict: Verdict,
) -> None:
    """H3 from the stored rows: each matching result from the start to the cursor has exactly one delivery."""
    expected = _matching(subscription, queue, subscription.cursor)
    # An old result loses its application when its task is deleted, which may have been after its delivery.
    allowed = expected | {one.sequence: one.event for one in queue if subscription.application and not one.application}
    # What a subscription had acknowledged before it was limited stays as evidence.
    unlimited = _matching(subscription.model_copy(update={"application": None}), queue, subscription.limited_after or 0)
    seen: dict[int, str] = {}
    for delivery in deliveries:
        first = delivery.sequence not in seen
        seen[delivery.sequence] = delivery.event
        verdict.expect(first, H3, delivery.delivery, f"sequence {delivery.sequence} was materialised twice")
        earlier = unlimited.get(delivery.sequence) if delivery.state is DeliveryState.ACKED else None
        right = allowed.get(delivery.sequence, earlier) == delivery.event
        verdict.expect(right, H3, delivery.delivery, f"sequence {delivery.sequence} does not match the subscription")
    for sequence in expected.keys() - seen.keys():
        if sequence < retained_from:
            continue  # another subscription keeps this result after cleanup deleted our delivery
        verdict.refuse(H3, subscription.subscription, f"sequence {sequence} is behind the cursor and was skipped")


def _check_claimed_prefix(history: History, by_queue: dict[str, list[ResultFact]], verdict: Verdict) -> None:
    """H3 from the audit log: first leases are granted in ascending order, so none below the highest may be missing."""
    subscriptions = {subscription.subscription: subscription for subscription in history.subscriptions}
    claimed: defaultdict[str, set[int]] = defaultdict(set)
    for claim in history.claims:
        if claim.process == DATABASE:
            claimed[claim.subscription].update(leased.sequence for leased in claim.leased)
    for name, sequences in claimed.items():
        subscription = subscriptions.get(name)
        if subscription is None or not sequences:
            continue
        audited = [result for result in by_queue.get(subscription.queue, []) if history.is_audited(result.begin)]
        expected = _matching(subscription, audited, max(sequences))
        verdict.count(H3, len(expected))
        for sequence in expected.keys() - sequences:
            verdict.refuse(H3, name, f"sequence {sequence} was skipped while later sequences were leased")


def _check_window(subscription: SubscriptionFact, deliveries: list[DeliveryFact], verdict: Verdict) -> None:
    """H4 from the stored rows: replay creations and acknowledgements and track the pending count."""
    steps = [(delivery.created_at, 1) for delivery in deliveries]
    steps += [(delivery.acked_at, -1) for delivery in deliveries if delivery.acked_at is not None]
    pending = 0
    for at, step in sorted(steps):
        pending += step
        within = pending <= subscription.max_pending
        verdict.expect(within, H4, subscription.subscription, f"{pending} pending at {at.isoformat()}")
    counted = subscription.pending_count == pending
    verdict.expect(
        counted,
        H4,
        subscription.subscription,
        f"pending_count is {subscription.pending_count}, but {pending} deliveries are pending",
    )


def _check_reported_windows(history: History, verdict: Verdict) -> None:
    """H4 from the counts reported to clients."""
    for claim in history.claims:
        if claim.pending_count is not None and claim.max_pending is not None:
            within = claim.pending_count <= claim.max_pending
            verdict.expect(within, H4, claim.subscription, f"a pull ended with {claim.pending_count} pending")


def _check_pauses(history: History, verdict: Verdict) -> None:
    """H12, for each clock: a claim that begins after the pause's answer must not end before the resume begins."""
    switches: defaultdict[tuple[str, bool], list[Switch]] = defaultdict(list)
    for switch in history.switches:
        switches[switch.subscription, switch.process == DATABASE].append(switch)
    claims: defaultdict[tuple[str, bool], list[Claim]] = defaultdict(list)
    for claim in history.claims:
        if claim.leased and claim.end is not None:
            claims[claim.subscription, claim.process == DATABASE].append(claim)
    for key, own in switches.items():
        pauses = _pauses(own)
        starts = [paused for paused, _ in pauses]
        verdict.count(H12, len(pauses))
        for claim in claims[key]:
            position = bisect_right(starts, claim.begin) - 1
            if position >= 0 and starts[position] < claim.begin:
                _, resumed = pauses[position]
                ended = claim.end or claim.begin
                broken = resumed is None or ended < resumed
                verdict.expect(not broken, H12, key[0], f"leased at {ended.isoformat()}, while paused")


def _pauses(switches: list[Switch]) -> list[tuple[datetime, datetime | None]]:
    """Return the intervals from each pause's response to the start of the next resume (None if never resumed).

    A pause without a recorded response is ignored. A resume without one still ends the pause.
    """
    spans: list[tuple[datetime, datetime | None]] = []
    for switch in switches:
        if switch.op == "pause" and switch.end is not None:
            spans.append((switch.end, None))
        elif switch.op == "resume" and spans and spans[-1][1] is None:
            spans[-1] = (spans[-1][0], switch.begin)
    return spans
