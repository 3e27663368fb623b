"""Runs a ramp on an endless backlog of one work, in simulated time."""

import heapq
import random
from types import SimpleNamespace


def simulate(ramp, work, seed, *, failure_seconds=0.05, is_replay=False):
    """Until `work.events` have succeeded. A failed event backs off, and then goes first.

    Returns the mean limit over the second half of the successes, the peak of calls, the failures for each success, and
    the time. With `is_replay`, every event has been tried before.
    """
    rng, now, running, retries, limits = random.Random(seed), 0.0, [], [], []
    servers, accepted, failures, peak = [0.0] * (work.queues_above or 0), 0, 0, 0
    while len(limits) < work.events:
        while len(running) < ramp.limit:
            is_due = retries and retries[0][0] <= now
            _, tries, is_malformed = heapq.heappop(retries) if is_due else (0, is_replay, rng.random() < work.malformed)
            fails = is_malformed or rng.random() < work.flaky or accepted == work.refuses_above
            fails |= work.outage[0] <= now < work.outage[1]
            end = now + (failure_seconds if fails else work.seconds(rng))
            if servers and not fails:
                heapq.heapreplace(servers, end := end + max(0.0, servers[0] - now))
            accepted, crowd = accepted + (not fails), len(running) + 1
            heapq.heappush(
                running, (end, rng.random(), now, ramp.started(crowd, now), crowd, fails, tries, is_malformed)
            )
            peak = max(peak, crowd)
        now, _, began, round_, crowd, fails, tries, is_malformed = heapq.heappop(running)
        if fails:
            failures += 1
            ramp.failed(round_, is_retry=tries > 0)
            heapq.heappush(retries, (now + rng.uniform(0, min(300, 2**tries)), tries + 1, is_malformed))
        else:
            accepted -= 1
            ramp.succeeded(round_, now - began, crowd, now, is_retry=tries > 0)
            limits.append(ramp.limit)
    half = limits[len(limits) // 2 :]
    return SimpleNamespace(limit=sum(half) / len(half), peak=peak, failures=failures / work.events, seconds=now)
