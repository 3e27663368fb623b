"""Fault injection: a plan generated from a seed, and the loop that executes it.

All faults are injected in the first seconds. A delivery leased to a killed process is redelivered when its fixed
30-second lease expires, so the run ends soon after the last such lease.
"""

import asyncio
import random
from collections.abc import Mapping
from typing import Any, Final

from psycopg import Connection

from orbit.demo import maintenance
from orbit.demo.platform import KILLED, PAUSED, Platform
from orbit.sdk import ManagementClient
from seapost.harness import ChaosLoop, Deadline, Fault, Steps, Supervisor, schedule
from seapost.internal import KILL

SERVER: Final = "server"
WORKERS: Final = ("worker-1", "worker-2")
FAULTS_SECONDS: Final = 13.0
PAUSE_AT: Final = 0.30
ROTATE_AT: Final = 0.65
RESUME_AT: Final = 0.75
CLEAN_AT: Final = 0.50
CLEAN_SECONDS_MAX: Final = 20.0
CLEAN_RETRY_SECONDS: Final = 0.5
IN_FLIGHT_SECONDS_MAX: Final = 3.0
IN_FLIGHT_MIN: Final = 3
"""A kill tests redelivery only if the subscriber holds deliveries."""
POLL_SECONDS: Final = 0.02

_FRESH: Final = """
select count(*) from orbit.event_deliveries
where subscription_id = %s and state = 'LEASED' and lease_expires_at > clock_timestamp() + interval '29.5 seconds'"""
"""Counts leases of the last half second; older ones may belong to a killed process."""


def make_plan(seed: int, *, kills: int, seconds: float = FAULTS_SECONDS) -> list[Fault]:
    """Plan `kills` kills of one subscriber, one of each worker and the server, a pause, a rotation and a cleanup.

    If `kills` is 0, no process is killed and the run does not have to wait for leases to expire.
    """
    rng = random.Random(seed)
    victims = [KILLED.name] * kills + [*WORKERS, SERVER] if kills else []
    rng.shuffle(victims)
    acts = schedule(rng, [(KILL, name) for name in victims], seconds * 0.05, seconds * 0.95)
    acts += [
        Fault(seconds * PAUSE_AT, "pause", PAUSED.name),
        Fault(seconds * RESUME_AT, "resume", PAUSED.name),
    ]
    acts += [
        Fault(seconds * ROTATE_AT, "rotate", "credential"),
        Fault(seconds * CLEAN_AT, "clean", "journal"),
    ]
    return sorted(acts, key=lambda act: act.at_seconds)


class Chaos(ChaosLoop):
    """Kills processes, pauses and resumes a subscription, rotates its credential, and cleans the journal.

    Args:
        observer: a session for counting the deliveries in flight.
        subscriptions: subscription IDs by subscriber.
    """

    def __init__(
        self,
        plan: list[Fault],
        processes: Supervisor,
        platform: Platform,
        observer: Connection[Any],
        subscriptions: Mapping[str, str],
    ) -> None:
        super().__init__(plan, processes)
        self._platform = platform
        self._observer = observer
        self._subscriptions = subscriptions

    async def carry_out(self) -> None:
        """Follow the plan to its end without blocking the event loop."""
        while not self.is_over:
            await asyncio.to_thread(self.tend)
            await asyncio.sleep(POLL_SECONDS)

    def _inject(self, fault: Fault) -> Steps:
        if fault.what == "rotate":
            self._note(fault.what, fault.target, asyncio.run(maintenance.rotate(self._platform, PAUSED)))
        elif fault.what == "clean":
            self._running.append(self._clean(fault))
        elif fault.what != KILL:
            self._note(fault.what, fault.target, self._switch(fault.what))
        elif fault.target == KILLED.name:
            deadline = Deadline(IN_FLIGHT_SECONDS_MAX)
            while (held := self._in_flight()) < IN_FLIGHT_MIN and not deadline.is_over:
                yield
            self._kill(fault.target, f"holding {held} deliveries")
        else:
            self._kill(fault.target)

    def _clean(self, fault: Fault) -> Steps:
        """Repeat until something is deleted: a subscriber that has not started yet holds the watermark at 1."""
        deadline = Deadline(CLEAN_SECONDS_MAX)
        while not (deleted := asyncio.run(maintenance.clean(self._platform))) and not deadline.is_over:
            pause = Deadline(CLEAN_RETRY_SECONDS)
            while not pause.is_over:
                yield
        self._note(fault.what, fault.target, f"{deleted} results deleted")

    def _in_flight(self) -> int:
        row = self._observer.execute(_FRESH, (self._subscriptions[KILLED.name],)).fetchone()
        return 0 if row is None else int(row[0])

    def _switch(self, what: str) -> str:
        """Pause or resume through the SDK, as an operator would."""
        subscription_id = self._subscriptions[PAUSED.name]
        with ManagementClient(self._platform.base_url, self._platform.tokens[PAUSED.name]) as client:
            revision = client.get_subscription(subscription_id).revision
            change = client.pause_subscription if what == "pause" else client.resume_subscription
            after = change(subscription_id, expected_revision=revision, reason="the demo's operator")
        return f"revision {after.revision}, {after.pending_count} pending"
