"""H5, H6 and H9: the leases of a delivery do not overlap, and only one ACK takes effect."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise

from orbit.history.operations import DATABASE, Ack, Aged, Claim, Leased, Retry
from orbit.history.reading import History
from orbit.history.verdict import Invariant, Verdict
from orbit.model.limits import BACKOFF_SECONDS_MAX
from orbit.model.states import DeliveryState

H5, H6, H9 = Invariant.H5, Invariant.H6, Invariant.H9


@dataclass(frozen=True, slots=True)
class _Handout:
    """One lease of a delivery and the claim that granted it."""

    claim: Claim
    leased: Leased

    @property
    def end(self) -> datetime:
        """The latest time at which the lease can have been granted."""
        return self.claim.end or self.claim.begin


def check_leases(history: History, verdict: Verdict) -> None:
    """Check each delivery against H5, H6 and H9."""
    handouts: defaultdict[tuple[str, bool], list[_Handout]] = defaultdict(list)
    for claim in history.claims:
        for leased in claim.leased:
            handouts[leased.delivery, claim.process == DATABASE].append(_Handout(claim, leased))
    aged = _moments(history.aged)
    retried = _moments(history.retries)
    released = {(each.delivery, each.epoch): each.begin for each in history.releases}
    for (delivery, _), leases in handouts.items():
        leases.sort(key=lambda each: (each.leased.epoch, each.end))
        _check_epochs(delivery, leases, verdict)
        audited = [each for each in leases if history.is_audited(each.claim.begin)]
        _check_times(delivery, audited, verdict, aged=aged[delivery], retried=retried[delivery], released=released)
    _check_agreement(history, handouts, verdict)
    _check_acks(history, handouts, verdict)


def _check_epochs(delivery: str, leases: list[_Handout], verdict: Verdict) -> None:
    """H5: each epoch is issued once, in ascending order."""
    verdict.count(H5, len(leases))
    for earlier, later in pairwise(leases):
        if earlier.leased.epoch == later.leased.epoch:
            verdict.refuse(H5, delivery, f"epoch {later.leased.epoch} was issued twice")
        elif later.end < earlier.claim.begin:
            verdict.refuse(H5, delivery, f"epoch {later.leased.epoch} came before epoch {earlier.leased.epoch}")


def _moments(operations: Sequence[Aged | Retry]) -> defaultdict[str, list[datetime]]:
    """Group the start times of the operations by delivery."""
    moments: defaultdict[str, list[datetime]] = defaultdict(list)
    for operation in operations:
        moments[operation.delivery].append(operation.begin)
    return moments


def _happened(moments: list[datetime], earlier: _Handout, later: _Handout) -> bool:
    """Whether one of the timestamps lies between two leases."""
    position = bisect_left(moments, earlier.claim.begin)
    return position < len(moments) and moments[position] <= later.end


def _check_times(
    delivery: str,
    leases: list[_Handout],
    verdict: Verdict,
    *,
    aged: list[datetime],
    retried: list[datetime],
    released: dict[tuple[str, int], datetime],
) -> None:
    """H5: a lease ends before the next begins; H9: the backoff lies between them, unless an operator intervened."""
    for earlier, later in pairwise(leases):
        if later.leased.epoch != earlier.leased.epoch + 1:
            continue  # the lease in between was not recorded with this clock
        if _happened(aged, earlier, later):
            continue
        over = earlier.leased.lease_expires_at
        over = min(over, released.get((delivery, earlier.leased.epoch), over))
        verdict.expect(
            later.end >= over, H5, delivery, f"epoch {later.leased.epoch} at {later.end.isoformat()}, while leased"
        )
        if not _happened(retried, earlier, later):
            due = over + backoff(earlier.leased.attempts)
            early = f"attempt {later.leased.attempts} at {later.end.isoformat()}, due {due.isoformat()}"
            verdict.expect(later.end >= due, H9, delivery, early)


def backoff(attempts: int) -> timedelta:
    """Return the delay after `attempts` attempts: 1, 2, 4, 8, 16, then 30 seconds (LSE-13)."""
    return timedelta(seconds=min(2 ** min(attempts - 1, 5), BACKOFF_SECONDS_MAX))


def _check_agreement(history: History, handouts: dict[tuple[str, bool], list[_Handout]], verdict: Verdict) -> None:
    """H5: each lease that a client recorded matches the audit log."""
    for (delivery, by_database), leases in handouts.items():
        if by_database or (delivery, True) not in handouts:
            continue
        audited = {each.leased.epoch: each.leased for each in handouts[delivery, True]}
        for each in leases:
            said = audited.get(each.leased.epoch)
            if said is None and not history.is_audited(each.claim.begin):
                continue
            same = said is not None and said.lease_expires_at == each.leased.lease_expires_at
            verdict.expect(same, H5, delivery, f"epoch {each.leased.epoch} does not match the audit log")


def _check_acks(history: History, handouts: dict[tuple[str, bool], list[_Handout]], verdict: Verdict) -> None:
    acked_at = {
        fact.delivery: fact.acked_at
        for fact in history.deliveries
        if fact.state is DeliveryState.ACKED and fact.acked_at is not None
    }
    by_delivery: defaultdict[tuple[str, bool], list[Ack]] = defaultdict(list)
    for ack in history.acks:
        if ack.outcome == "ACKED":
            by_delivery[ack.delivery, ack.process == DATABASE].append(ack)
    facts = frozenset(fact.delivery for fact in history.deliveries)
    for key, acks in by_delivery.items():
        delivery = key[0]
        effective = [ack for ack in acks if not ack.duplicate]
        verdict.expect(len(effective) <= 1, H6, delivery, f"{len(effective)} effective acknowledgements")
        times = {ack.acked_at for ack in acks if ack.acked_at is not None}
        if delivery in acked_at:
            times.add(acked_at[delivery])
        verdict.expect(len(times) <= 1, H6, delivery, "has two different acknowledgement timestamps")
        if delivery in facts:
            verdict.expect(delivery in acked_at, H6, delivery, "was acknowledged and is not ACKED")
        for ack in acks:
            _check_proof(ack, handouts.get(key, []), verdict)


def _check_proof(ack: Ack, leases: list[_Handout], verdict: Verdict) -> None:
    """H6: the proof belongs to a lease that had not been superseded, and no lease follows the acknowledgement."""
    given = [each for each in leases if each.leased.epoch == ack.epoch]
    if leases:
        matches = any(ack.proof is None or each.leased.proof in {None, ack.proof} for each in given)
        verdict.expect(matches, H6, ack.delivery, f"was acknowledged with a proof not issued for epoch {ack.epoch}")
    for each in leases:
        replaced = each.leased.epoch > ack.epoch and each.claim.end is not None and each.claim.end < ack.begin
        if replaced and not ack.duplicate:
            verdict.refuse(H6, ack.delivery, f"epoch {ack.epoch} acknowledged, {each.leased.epoch} had replaced it")
        if ack.end is not None and each.claim.begin > ack.end:
            verdict.refuse(H6, ack.delivery, f"was delivered again after its acknowledgement at {ack.end.isoformat()}")
