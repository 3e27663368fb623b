"""Compares two sets of schema objects and reports the missing, unexpected and changed ones."""

from collections.abc import Iterator, Mapping
from itertools import pairwise

from seapost.database.doctor.finding import MISSING, NOT_THERE, PRESENT, Finding, drift
from seapost.database.doctor.snapshot import Json, Objects, Partition, Parts, Properties, Snapshot


def compare(expected: Objects, found: Objects) -> Iterator[Finding]:
    """Yield every difference, by object. The parts of a missing or unexpected object are not reported separately."""
    for name in sorted(expected.keys() | found.keys()):
        if name not in found:
            yield drift(name, "", PRESENT, MISSING)
        elif name not in expected:
            yield drift(name, "", NOT_THERE, PRESENT)
        else:
            yield from _parts(name, expected[name], found[name])


def _parts(name: str, expected: Parts, found: Parts) -> Iterator[Finding]:
    for part in sorted(expected.keys() | found.keys()):
        subject = f"{name}, {part}" if part else name
        if part not in found:
            yield drift(subject, "", PRESENT, MISSING)
        elif part not in expected:
            yield drift(subject, "", NOT_THERE, PRESENT)
        else:
            yield from _properties(subject, expected[part], found[part])


def _properties(subject: str, expected: Properties, found: Properties) -> Iterator[Finding]:
    for about in sorted(expected.keys() | found.keys()):
        ours, theirs = expected.get(about), found.get(about)
        if ours != theirs and not (about == "columns" and _is_reported_per_column(ours, theirs)):
            yield drift(subject, about, ours, theirs)


def _is_reported_per_column(expected: Json, found: Json) -> bool:
    """Whether two column lists differ by more than order; such differences are reported per column."""
    return isinstance(expected, list) and isinstance(found, list) and set(map(str, expected)) != set(map(str, found))


def repeated_grants(snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    """Yield the subject and property of each SELECT that a partition shares with its table, as new partitions do."""
    for table, found in snapshot.partitions.items():
        granted = snapshot.objects.get(f"table {table}", {}).get("", {})
        if "row security" in granted:  # a grant on a partition bypasses it
            continue
        readers = {about for about, rights in granted.items() if isinstance(rights, list) and "select" in rights}
        for name in (f"partition {one.name}" for one in found):
            for about, rights in snapshot.objects.get(name, {}).get("", {}).items():
                if rights == ["select"] and about in readers and about != "privileges of the owner":
                    yield name, about


def partition_findings(partitions: Mapping[str, tuple[Partition, ...]]) -> Iterator[Finding]:
    """Yield partitioned tables that would reject rows, because they have no partition or a gap between two."""
    for table, found in sorted(partitions.items()):
        if not found:
            yield drift(f"table {table}", "partitions", "at least one", "none")
        for one in found:
            if one.detaching:
                yield drift(f"partition {one.name}", "", NOT_THERE, "half detached")
        if any(one.is_default for one in found):
            continue
        ranges = sorted(_range(one.bound) for one in found)
        for (_, end), (start, _) in pairwise(ranges):
            if end != start:
                yield drift(f"table {table}", "partitions", "without a gap", f"nothing from {end[1]} to {start[1]}")


Bound = tuple[int, str]
"""A range bound that sorts as PostgreSQL sorts a uuid: MINVALUE, then the hexadecimal text, then MAXVALUE."""


def _range(bound: str) -> tuple[Bound, Bound]:
    """The two bounds in `FOR VALUES FROM (…) TO (…)`."""
    low, _, high = bound.removeprefix("FOR VALUES FROM (").removesuffix(")").partition(") TO (")
    return _end(low), _end(high)


def _end(text: str) -> Bound:
    return {"MINVALUE": -1, "MAXVALUE": 1}.get(text, 0), text.strip("'")
