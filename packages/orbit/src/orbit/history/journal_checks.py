"""H1, H2 and H8: the journal is complete and ordered, and all records agree with it."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from orbit.history.operations import DATABASE, Confirm, ResultFact
from orbit.history.reading import History
from orbit.history.verdict import Invariant, Verdict

H1, H2, H8 = Invariant.H1, Invariant.H2, Invariant.H8


@dataclass(frozen=True, slots=True)
class _Mention:
    """An event as one history line describes it; None means not recorded."""

    event: str
    sequence: int
    event_type: str | None = None
    snapshot: str | None = None
    retained_from: int = 1


def check_journal(history: History, verdict: Verdict) -> None:
    """Check the journal against H1, H2 and H8."""
    journal = {result.event: result for result in history.results}
    _check_sequences(history, verdict)
    _check_content(history, journal, verdict)
    _check_order(history, journal, verdict)


def _check_sequences(history: History, verdict: Verdict) -> None:
    """H1: each sequence from retained_from to the head occurs once per namespace, and each event occurs once."""
    streams = {stream.namespace: stream for stream in history.streams}
    by_namespace: defaultdict[str, list[ResultFact]] = defaultdict(list)
    events: set[str] = set()
    for result in history.results:
        by_namespace[result.namespace].append(result)
        verdict.expect(result.event not in events, H1, result.event, "appears in the journal twice")
        events.add(result.event)
    for namespace, results in by_namespace.items():
        stream = streams.get(namespace)
        expected = 1 if stream is None else stream.retained_from
        for result in sorted(results, key=lambda each: each.sequence):
            if result.sequence < expected and stream is not None and result.sequence < stream.retained_from:
                continue
            where = f"{namespace}/{result.sequence}"
            verdict.expect(result.sequence == expected, H1, where, f"found where sequence {expected} was expected")
            expected = result.sequence + 1
        if stream is not None:
            last = expected - 1
            verdict.expect(stream.last_sequence == last, H1, namespace, f"head {stream.last_sequence}, journal {last}")


def _mentions(history: History) -> Iterator[_Mention]:
    """Yield every reference to an event in confirmations, claims and deliveries."""
    for confirm in history.confirms:
        if confirm.event is not None and confirm.sequence is not None:
            yield _Mention(
                confirm.event, confirm.sequence, confirm.event_type, None, history.retained_from(confirm.namespace)
            )
    namespaces = {each.subscription: each.namespace for each in history.subscriptions}
    for claim in history.claims:
        retained_from = history.retained_from(namespaces.get(claim.subscription))
        for leased in claim.leased:
            yield _Mention(leased.event, leased.sequence, leased.event_type, leased.snapshot, retained_from)
    for delivery in history.deliveries:
        yield _Mention(delivery.event, delivery.sequence)


def _check_content(history: History, journal: dict[str, ResultFact], verdict: Verdict) -> None:
    """H8: every referenced event is in the journal. H1: all references to an event agree."""
    known = {
        result.event: _Mention(result.event, result.sequence, result.event_type, result.snapshot)
        for result in history.results
    }
    for mention in _mentions(history):
        if (journal or history.streams) and mention.sequence >= mention.retained_from:
            verdict.expect(mention.event in journal, H8, mention.event, f"sequence {mention.sequence} is missing")
        first = known.setdefault(mention.event, mention)
        verdict.expect(
            mention.sequence == first.sequence, H1, mention.event, f"{first.sequence} and {mention.sequence}"
        )
        for name in ("event_type", "snapshot"):
            said, before = getattr(mention, name), getattr(first, name)
            if said is not None and before is not None:
                verdict.expect(said == before, H1, mention.event, f"{name} is {before} and {said}")


def _check_order(history: History, journal: dict[str, ResultFact], verdict: Verdict) -> None:
    """Check H2 separately for the clients' clock and the database's.

    In the database, a result begins with its state event and ends with its journal row, which is written under the
    stream lock. A result that begins after that end must have a higher sequence.
    """
    spans: defaultdict[tuple[str, bool], list[tuple[datetime, datetime, int]]] = defaultdict(list)
    for confirm in history.confirms:
        if confirm.end is not None and confirm.sequence is not None and confirm.process != DATABASE:
            namespace = _namespace_of(confirm, journal)
            spans[namespace, False].append((confirm.begin, confirm.end, confirm.sequence))
    for result in history.results:
        spans[result.namespace, True].append((result.begin, result.end, result.sequence))
    for (namespace, _), group in spans.items():
        _sweep(namespace, group, verdict)


def _namespace_of(confirm: Confirm, journal: dict[str, ResultFact]) -> str:
    result = journal.get(confirm.event or "")
    return confirm.namespace if result is None else result.namespace


def _sweep(namespace: str, group: list[tuple[datetime, datetime, int]], verdict: Verdict) -> None:
    """In order of start time, check that each result has a higher sequence than all that ended before it began."""
    ended = sorted((end, sequence) for _, end, sequence in group)
    position = greatest = 0
    for begin, _, sequence in sorted(group):
        while position < len(ended) and ended[position][0] < begin:
            greatest = max(greatest, ended[position][1])
            position += 1
        where = f"{namespace}/{sequence}"
        verdict.expect(sequence > greatest, H2, where, f"began after sequence {greatest} had been confirmed")
