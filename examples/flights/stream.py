"""`TRANSPORT=stream`: the producer publishes each flight once, and three services subscribe at their own pace.

The producer finishes while every subscriber is down. Two then start, and a third joins late. The broker loses its
storage before they have read everything; they report the gap, and one command republishes what is missing.
"""

import random
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import psycopg
from rich.console import Console

from examples.flights.databases import LATECOMER, SOURCE, Databases
from examples.flights.events import MILEAGE, PUNCTUALITY, STREAM
from examples.flights.evidence import Evidence, judge
from examples.flights.expected import Expected
from examples.flights.facts import gather
from examples.flights.producer import ProducerSettings
from examples.flights.settings import BATCH_SIZE, CALL_SECONDS_MAX, LEASE_SECONDS, DemoSettings, measure_for
from examples.flights.workers import DISPATCHERS, PAUSE_SECONDS, PRODUCER, SEAPOST
from seapost.harness import Deadline, DemoFailed, NatsCluster, Supervisor
from seapost.runtime.keys import ensure_pair

SUBSCRIBERS: Final = {PUNCTUALITY: PUNCTUALITY, MILEAGE: MILEAGE, LATECOMER: PUNCTUALITY}
"""Each subscriber's inbox."""
STANDSTILL_SECONDS_MAX: Final = 90.0
KILL_SECONDS: Final = 2.0

_DISPATCH: Final = f"""\
[dispatcher]
recover_every_seconds = 0.25
poll_seconds = [0.005, 0.05, 0.2]

[destinations.{{destination}}]
batch_size = {BATCH_SIZE}
lease_seconds = {LEASE_SECONDS}
timeout_seconds = {CALL_SECONDS_MAX}
backoff_min_seconds = 0.05
backoff_base_seconds = 0.1
backoff_max_seconds = 1
breaker_open_seconds = 0.25
"""
_PUBLISH: Final = f"""\
url = "{{url}}"
stream = "{STREAM}"
stream_heartbeat_seconds = 0.5

[workload]
private_key_file = "signing.pem"
"""
_SUBSCRIBE: Final = f"""
[subscriptions.{STREAM}]
url = "{{url}}"
subscriber = "{{name}}"
public_key_files = ["verifying.pem"]
gap_seconds = 3
backlog_max = {{backlog_max}}
"""
_UNPUBLISHED: Final = """
select (select count(*) from seapost.delivery_queue) + (select count(*) from seapost.stream_unsent),
    (select count(*) from flight)"""
_STANDING: Final = """
select (select count(*) from seapost.event), (select count(*) from seapost.delivery_queue), s.state,
    s.lag = 0 and s.awaited = 0 and s.held = 0
from seapost.stream_subscriptions as s"""


class StreamRun:
    """The processes and connections of one run."""

    def __init__(
        self, settings: DemoSettings, console: Console, folder: Path, databases: Databases, supervisor: Supervisor
    ) -> None:
        self._settings, self._say, self._folder = settings, console.print, folder
        self._databases, self._supervisor = databases, supervisor
        self._rng = random.Random(settings.seed)
        self._observers: dict[str, psycopg.Connection] = {}
        self._kills_left = 0

    def run(self, broker: NatsCluster, expected: Expected) -> Evidence:
        """Play the scenario and compare the databases with the file.

        Raises:
            DemoFailed: a step made no progress.
        """
        with ExitStack() as stack:
            for part in (SOURCE, *SUBSCRIBERS):
                self._observers[part] = stack.enter_context(closing(self._databases.observe(part)))
            self._publish(broker, expected)
            self._subscribe(broker, expected)
            self._supervisor.end([*SUBSCRIBERS, *DISPATCHERS])
            outboxes = {name: (self._observers[name], inbox) for name, inbox in SUBSCRIBERS.items()}
            facts = gather(self._observers[SOURCE], self._observers[PUNCTUALITY], self._observers[MILEAGE], outboxes)
        late = replace(expected, tables=replace(expected.tables, latecomer=expected.tables.punctuality))
        return replace(judge(facts, late, kills=self._supervisor.kills), broker_wipes=1)

    def _publish(self, broker: NatsCluster, expected: Expected) -> None:
        measure = measure_for(expected.events)
        ensure_pair(self._folder / "signing.pem", self._folder / "verifying.pem")
        for name in DISPATCHERS:
            text = _DISPATCH.format(destination=STREAM) + _PUBLISH.format(url=broker.url)
            self._start(name, text, self._databases.as_role(SOURCE, "dispatcher"))
        pace = ProducerSettings(str(self._settings.selection), self._settings.seed, expected.events / measure.seconds)
        environment = pace.to_environment(self._databases.as_role(SOURCE, "producer"))
        self._supervisor.start(PRODUCER, "-m", "examples.flights.producer", environment=environment, restarts=False)
        self._kills_left = max(1, measure.kills // 2)
        self._until("publishing", self._unpublished, lambda found: found == [(0, expected.events)], DISPATCHERS)
        self._say(f"published {expected.events:,} events with every subscriber down; the producer has no backlog")

    def _subscribe(self, broker: NatsCluster, expected: Expected) -> None:
        def start(name: str) -> None:
            text = _DISPATCH.format(destination=SUBSCRIBERS[name])
            text += _SUBSCRIBE.format(url=broker.url, name=name, backlog_max=max(BATCH_SIZE, expected.events // 10))
            self._start(
                name, text, self._databases.dsns[name], "--app", f"examples.flights.consumers:{SUBSCRIBERS[name]}"
            )

        def is_done(row: tuple[Any, ...], name: str) -> bool:
            return row == (expected.completed if name == MILEAGE else expected.events, 0, "ok", True)

        def has_verdict(found: Sequence[tuple[Any, ...]]) -> bool:
            return all(row[2] == "gap" or is_done(row, name) for row, name in zip(found, SUBSCRIBERS, strict=True))

        self._kills_left = measure_for(expected.events).kills
        start(PUNCTUALITY)
        start(MILEAGE)
        early, fifth = (PUNCTUALITY, MILEAGE), expected.completed // 5
        self._until("intake", self._standing, lambda found: all(row[0] > fifth for row in found[:2]), early)
        start(LATECOMER)
        self._until("the late subscriber", self._standing, lambda found: found[2][0] > 0, early)
        broker.wipe()
        broker.start()
        self._say("two subscribers started, and a third joined late; then the broker lost its storage")
        wiped_at = time.monotonic()
        found = self._until("detection", self._standing, has_verdict, ())
        if missing := [name for row, name in zip(found, SUBSCRIBERS, strict=True) if row[2] == "gap"]:
            self._say(f"after {time.monotonic() - wiped_at:.0f} s, a gap is reported by: {', '.join(missing)}")
            command = "stream", "republish", STREAM, "--case", "DEMO", "--yes"
            environment = {"SEAPOST_DATABASE_DSN": self._databases.source}
            self._supervisor.start("republish", *SEAPOST, *command, environment=environment, restarts=False)
            self._say(f"running: seapost {' '.join(command)}")
        self._until(
            "repair", self._standing, lambda rows: all(map(is_done, rows, SUBSCRIBERS, strict=False)), (*SUBSCRIBERS,)
        )
        self._until("republishing", self._unpublished, lambda rows: rows == [(0, expected.events)], ())
        self._say("every subscriber has every event")

    def _start(self, name: str, settings: str, dsn: str, *options: str) -> None:
        file = self._folder / f"{name}.toml"
        file.write_text(settings, encoding="utf-8")
        environment = {"SEAPOST_CONFIG": str(file), "SEAPOST_DATABASE_DSN": dsn}
        self._supervisor.start(name, *SEAPOST, "dispatch", *options, environment=environment)

    def _unpublished(self) -> list[tuple[Any, ...]]:
        return self._observers[SOURCE].execute(_UNPUBLISHED).fetchall()

    def _standing(self) -> list[tuple[Any, ...]]:
        """For each subscriber: its events, its backlog, its state, and whether it has caught up."""
        return [self._observers[name].execute(_STANDING).fetchone() or (0, 0, None, False) for name in SUBSCRIBERS]

    def _until(
        self,
        step: str,
        look: Callable[[], list[tuple[Any, ...]]],
        is_over: Callable[[list[tuple[Any, ...]]], bool],
        victims: Sequence[str],
    ) -> list[tuple[Any, ...]]:
        """Wait for a step. While it makes progress, kill one of the victims now and then."""
        last, standstill, next_kill = look(), Deadline(STANDSTILL_SECONDS_MAX), Deadline(KILL_SECONDS)
        while not is_over(found := look()):
            self._supervisor.tend()
            if found != last:
                last, standstill = found, Deadline(STANDSTILL_SECONDS_MAX)
                if victims and self._kills_left and next_kill.is_over:
                    self._kills_left -= self._supervisor.kill(self._rng.choice(victims))
                    next_kill = Deadline(KILL_SECONDS)
            elif standstill.is_over:
                message = f"{step} made no progress for {STANDSTILL_SECONDS_MAX:.0f} s: {found}"
                raise DemoFailed(f"{message}\n{self._supervisor.warnings()}")
            time.sleep(5 * PAUSE_SECONDS)
        return found
