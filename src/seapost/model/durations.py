"""Histograms of durations. The bucket k counts those of about 2^(k/4) ms, so a quantile errs by a tenth at most."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Mapping
from itertools import accumulate
from math import log2
from threading import Lock
from typing import Final

from seapost.model.task_names import kind_in

_SHORTEST_SECONDS: Final = 0.001


class Durations:
    """How long a queue's successful runs took since its last heartbeat, by task. Thread-safe (TSK-39).

    Only the worker knows them: a job is claimed before it has a slot, so the times of its attempt include a wait.
    """

    def __init__(self) -> None:
        self._lock, self._runs = Lock(), defaultdict[tuple[bytes, int], int](int)

    def add(self, envelope: bytes, seconds: float) -> None:
        """Count one run of the job with this envelope."""
        key = kind_in(envelope), round(4 * log2(seconds / _SHORTEST_SECONDS)) if seconds > _SHORTEST_SECONDS else 0
        with self._lock:
            self._runs[key] += 1

    def take(self) -> dict[str, dict[str, int]]:
        """A histogram for each aggregate kind. Counting starts anew."""
        with self._lock:
            runs, self._runs = self._runs, defaultdict[tuple[bytes, int], int](int)
        histograms = defaultdict[str, dict[str, int]](dict)
        for (kind, bucket), number in runs.items():
            histograms[kind.decode()][str(bucket)] = number
        return histograms


def quantile(histogram: Mapping[str, float], share: float) -> float | None:
    """The seconds within which this share has ended; None for an empty histogram."""
    buckets = sorted(histogram, key=int)
    totals = list(accumulate(histogram[bucket] for bucket in buckets))
    return 2 ** (int(buckets[bisect_left(totals, share * totals[-1])]) / 4) / 1_000 if buckets else None
