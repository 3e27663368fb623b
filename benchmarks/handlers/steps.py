"""The steps of a resumable task, beside bare transactions and DBOS's transactional steps."""

from typing import Final

import psycopg

from benchmarks import meters
from benchmarks.entrants import SEAPOST, Entrant, Kind
from benchmarks.hosting import Hosted, SystemFailed
from benchmarks.rounds import NotRun, Rounds, Say, Turns, alternate
from benchmarks.server import fresh_database
from benchmarks.settings import Settings

STEPS: Final = 500
BESIDE_BARE: Final = "Steps, beside bare transactions"
BESIDE_DBOS: Final = "Steps, beside DBOS"
OURS: Final = Entrant(name=SEAPOST.name, kind=Kind.OWN, target="steps:Resumable")
BARE: Final = Entrant(name="bare transactions", kind=Kind.OWN, target="steps:Bare")
DBOS: Final = Entrant(name="DBOS", kind=Kind.PYTHON, target="rival_dbos:Dbos", package="dbos")

_WRITTEN: Final = "select count(*), count(distinct n), date_part('epoch', max(at) - min(at)) from item"


def compare(other: Entrant, settings: Settings, dsn: str, say: Say) -> Rounds:
    """Seapost, with the other as the reference."""
    turns = {one.name: _turns(one, dsn, settings.scaled(STEPS)) for one in (OURS, other)}
    return alternate(Rounds(other.name), turns, {OURS.name: settings.goal}, say)


def _turns(entrant: Entrant, dsn: str, steps: int) -> Turns:
    """The rate counts from the first row to the last. Raises SystemFailed unless each row is written once."""
    if reason := entrant.missing():
        raise NotRun(reason)
    with fresh_database(dsn) as url, psycopg.connect(url, autocommit=True) as connection, Hosted(entrant) as hosted:
        connection.execute("create table item (n int, at timestamptz default clock_timestamp())")
        hosted.call("start", url=url.replace("postgresql:", "postgresql+psycopg:", 1))
        meter = meters.CpuMeter(dsn, [hosted.process_id])
        while True:
            connection.execute("truncate item")
            meter.start()
            hosted.call("run", steps=steps)
            [(rows, distinct, seconds)] = connection.execute(_WRITTEN)
            if not rows == distinct == steps:
                raise SystemFailed(
                    f"{entrant.name}: {steps} steps have written {rows} rows, {distinct} of them distinct"
                )
            yield meter.sample(steps, seconds * steps / (steps - 1))
