"""`make bench WHAT=one-key`: the drain rate of one ordered key, against the same backlog on many keys.

Each pipeline has real processes at default settings, and a handler that inserts a row. The pipelines take turns, and a
ratio is the median over the rounds. The handler runs at its defaults and with `several_per_key=True`. `--against` adds
the default handler on another checkout, which then is the reference.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import Any, Final

import psycopg

import seapost
from benchmarks import meters
from benchmarks.entrants import ROOT
from benchmarks.formatting import rough, table
from benchmarks.server import fresh_database, measured_server
from seapost.harness import NatsCluster
from seapost.runtime.keys import ensure_pair

KEYS: Final = 1_000
TURN_SECONDS: Final = 2.0
TURN_SECONDS_MAX: Final = 120.0
EVENTS_MIN, EVENTS_MAX = 100, 10_000
IN_PROCESS, STREAM = "in process", "through a stream"

_MODULE: Final = "benchmarks.one_key"
_CLI: Final = (sys.executable, "-c", "from seapost.cli.main import main; main()")
_SETTINGS: Final = {
    "publisher": '[workload]\nprivate_key_file = "private.pem"\n[destinations.out]\nurl = "{url}"\nstream = "{name}"\n',
    "subscriber": '[subscriptions.{name}]\nurl = "{url}"\nsubscriber = "ledger"\npublic_key_files = ["public.pem"]\n',
    "worker": "",
}
_SEVERAL: Final = "several_per_key"
_OPTIONS: Final[dict[str, Any]] = {_SEVERAL: True} if os.environ.get("BENCH_VARIANT") == _SEVERAL else {}
_TABLE: Final = "create table posting (id serial, key text, step int, at timestamptz default clock_timestamp())"
_RESULT: Final = """
    select array[count(*) / extract(epoch from max(at) - min(at)), count(*) filter (where step <= earlier)]::float8[]
    from (select *, lag(step) over (partition by key order by id) as earlier from posting) as p"""


class Moved(seapost.Event, type="account.moved@1"):
    """One step of an account."""

    key: str
    step: int


direct, published, inbox = seapost.Application("bank"), seapost.Application("bank"), seapost.Inbox("ledger")
direct.route(Moved, seapost.Destination("ledger", ordered=True))
published.route(Moved, seapost.Destination("out", publish_only=True, ordered=True))


@inbox.consumer(Moved, **_OPTIONS)
async def post(transaction: psycopg.AsyncConnection[Any], event: Moved) -> None:
    """Record the order of arrival."""
    await transaction.execute("insert into posting (key, step) values (%s, %s)", (event.key, event.step))


class _Pipeline:
    """The databases and processes of one variant and path."""

    def __init__(
        self, stack: ExitStack, server: str, folder: Path, variant: dict[str, str], broker: str | None
    ) -> None:
        self._stack, self._server, self._folder, self._variant = stack, server, folder, variant
        self._names = {"url": broker, "name": f"bench{id(self)}"}
        self._steps, self._events = 0, {1: EVENTS_MIN, KEYS: KEYS}
        self._consumer = self._start("subscriber" if broker else "worker", "direct", "--app", f"{_MODULE}:inbox")
        self._producer = self._start("publisher", "published") if broker else self._consumer
        self._consumer.execute(_TABLE)

    def _start(self, role: str, application: str, *options: str) -> meters.Connection:
        dsn = self._stack.enter_context(fresh_database(self._server))
        file = self._folder / f"{role}{id(self)}.toml"
        file.write_text(_SETTINGS[role].format(**self._names), encoding="utf-8")
        environment = os.environ | {"SEAPOST_CONFIG": str(file), "SEAPOST_DATABASE_DSN": dsn}
        environment |= self._variant | {"SEAPOST_LOG_LEVEL": "error"}
        for command in (("migrate",), ("routes", "apply", f"{_MODULE}:{application}")):
            subprocess.run([*_CLI, *command], env=environment, check=True, stdout=subprocess.DEVNULL)
        process = self._stack.enter_context(subprocess.Popen([*_CLI, "dispatch", *options], env=environment))
        self._stack.callback(process.terminate)
        return self._stack.enter_context(psycopg.connect(dsn, autocommit=True))

    def turn(self, keys: int) -> float:
        """Events per second, from the first row to the last; raises if one is missing or out of order."""
        steps = range(self._steps + 1, self._steps + 1 + max(1, self._events[keys] // keys))
        events = [Moved(key=str(key), step=step) for step in steps for key in range(keys)]
        self._steps = steps[-1]
        envelopes = [seapost.prepare(one, key=one.key, revision=one.step).envelope for one in events]
        self._consumer.execute("truncate posting")
        self._producer.execute("select seapost.outbox_append_v1(%s)", (envelopes,))  # every release has it
        deadline = time.monotonic() + TURN_SECONDS_MAX
        while (count := meters.scalar(self._consumer, "select count(*) from posting")) < len(events):
            if time.monotonic() > deadline:
                raise RuntimeError(f"{count} of {len(events)} events were applied")
            time.sleep(0.2)
        rate, disordered = meters.scalar(self._consumer, _RESULT)
        if disordered:
            raise RuntimeError(f"{disordered:.0f} events were applied out of order")
        self._events[keys] = min(EVENTS_MAX, max(EVENTS_MIN, round(rate * TURN_SECONDS)))
        return rate


def main() -> int:
    """Print the rates and their ratios."""
    parser = argparse.ArgumentParser(prog=f"python -m {_MODULE}")
    parser.add_argument("--against", type=Path, metavar="CHECKOUT", help="another checkout to compare with")
    parser.add_argument("--rounds", type=int, default=5, choices=range(1, 51), metavar="N")
    options = parser.parse_args()
    checkouts = {_SEVERAL: ROOT, "default": ROOT} | ({"other": options.against.resolve()} if options.against else {})
    variants = {
        name: {"BENCH_VARIANT": name, "PYTHONPATH": f"{checkout / 'src'}{os.pathsep}{ROOT}"}
        for name, checkout in checkouts.items()
    }
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        ensure_pair(folder / "private.pem", folder / "public.pem")
        server, broker = stack.enter_context(measured_server(None)), stack.enter_context(NatsCluster(folder / "nats"))
        pipelines = {
            (path, name): _Pipeline(stack, server, folder, variant, broker.url if path == STREAM else None)
            for path in (IN_PROCESS, STREAM)
            for name, variant in variants.items()
        }
        rounds = [
            {(*case, keys): pipeline.turn(keys) for keys in (1, KEYS) for case, pipeline in pipelines.items()}
            for _ in range(options.rounds + 1)
        ][1:]  # the first only warms up
    rows: list[tuple[str, ...]] = []
    for path, name in pipelines:
        one, many, base = (path, name, 1), (path, name, KEYS), (path, list(checkouts)[-1])
        rates = [rough(median(found[case] for found in rounds), "/s") for case in (one, many)]
        pairs = ((one, many), (one, (*base, 1)), (many, (*base, KEYS)))
        rows.append((path, name, *rates, *(rough(median(found[a] / found[b] for found in rounds)) for a, b in pairs)))
    heads = ("one key", f"{KEYS:,} keys", "one / many", "one / reference's", "many / reference's")
    print(table(("path", "variant", *heads), rows))
    return 0


if __name__ == "__main__":
    sys.exit(main())
