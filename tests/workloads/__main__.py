"""`make verify WHAT=workloads`: prints the table. Journals and logs stay in build/workloads.

It fails if this checkout leaves a job unfinished or repeats a call that has not failed. Times never decide.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from fnmatch import fnmatch
from pathlib import Path

import psycopg
from psycopg.conninfo import make_conninfo

from benchmarks.server import measured_server
from tests.workloads.rows import ROWS

ROOT = Path(__file__).parents[2]
SERVER = {"fsync": "off", "jit": "off", "autovacuum": "off", "max_connections": "1000"}
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("SEAPOST")}
COLUMNS = ("row", "ideal", "time ÷ ideal", "quick wait", "restart", "peak", "failed", "repeated", "untried")
MIGRATE = "import sys, seapost.runtime; seapost.runtime.migrate(sys.argv[1])"


def _create(server, name, template):
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(f'create database "{name}" template "{template}" strategy file_copy')
    return make_conninfo(server, dbname=name)


def _play(server, version, python, name, seed):
    folder = ROOT / "build" / "workloads" / f"{name}-{version}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    command = [python, "-m", "tests.workloads.play", name, str(seed), _create(server, folder.name, version), folder]
    with (folder / "log").open("a") as log:
        done = subprocess.run(command, cwd=ROOT, env=ENVIRONMENT, stdout=subprocess.PIPE, stderr=log, check=False)
    if done.returncode:
        sys.exit(f"{name} could not run; see {folder / 'log'}")
    return json.loads(done.stdout)


def _cells(found, ideal):
    ratio = f"{found['seconds'] / ideal:.2f}" + (f" ({found['unfinished']} left)" if found["unfinished"] else "")
    waits = ("-" if found[name] is None else f"{found[name]:.1f} s" for name in ("wait", "restart"))
    return [ratio, *waits, *(str(found[name]) for name in COLUMNS[5:])]


def _print(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)  # noqa: T201


def main():
    """Play the chosen rows on every version."""
    parser = argparse.ArgumentParser(prog="python -m tests.workloads", description=__doc__)
    parser.add_argument("rows", nargs="*", default=[""], metavar="ROW", help="a name, its beginning, or a pattern")
    parser.add_argument("--against", type=Path, action="append", default=[], help="a checkout with its own .venv")
    parser.add_argument("--jobs", type=int, default=3, help="plays at once (default 3)")
    parser.add_argument("--seed", type=int, default=1)
    options, names, is_wrong = parser.parse_args(), [], False
    for one in options.rows:
        if not (chosen := [name for name in ROWS if fnmatch(name, one if one in ROWS else f"{one}*")]):
            parser.error(f"no row matches {one}; the rows are {', '.join(ROWS)}")
        names += [name for name in chosen if name not in names]
    pythons = [Path(sys.executable), *(one.resolve() / ".venv/bin/python" for one in options.against)]
    if missing := [one for one in pythons if not one.exists()]:
        parser.error(f"--against: {missing[0]} does not exist; run `make venv` in that checkout")
    print(f"Seed {options.seed}:", " / ".join(["this checkout", *map(str, options.against)]), end="\n\n")  # noqa: T201
    _print(*COLUMNS)
    _print(*["---"] * len(COLUMNS))
    with measured_server(None, SERVER) as server, ThreadPoolExecutor(options.jobs) as pool:
        for version, python in enumerate(pythons):
            subprocess.run([python, "-c", MIGRATE, _create(server, version, "template0")], env=ENVIRONMENT, check=True)
        plays = [(server, *one, name, options.seed) for name in names for one in enumerate(pythons)]
        with closing(pool.map(lambda arguments: _play(*arguments), plays)) as results:  # an error cancels the rest
            for name in names:
                found, ideal = [next(results) for _ in pythons], ROWS[name].ideal_seconds(options.seed)
                columns = zip(*(_cells(one, ideal) for one in found), strict=True)
                _print(f"`{name}`", f"{ideal:.0f} s", *map(" / ".join, columns))
                is_wrong |= bool(found[0]["unfinished"] or found[0]["repeated"])
    return int(is_wrong)


if __name__ == "__main__":
    sys.exit(main())
