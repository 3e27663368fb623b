"""`make bootstrap-trial ROWS=n SEED=n`: a take-over of n old rows; exit code 1 when one is not where it belongs.

The server is the embedded one, or the one that SEAPOST_TEST_DSN names.
"""

import os
import shutil
import sys
from typing import Final

from seapost.database.installer import GuardLevel
from seapost.testing import serve_databases
from tests.bootstrap.trial import trial
from tests.kit.database import SERVER_VARIABLE, open_directory
from tests.kit.seeds import new_seed

ROWS_DEFAULT: Final = 300_000
ROWS_MIN: Final = 1_000
KILLS_DEFAULT: Final = 5
PROBLEMS_SHOWN: Final = 20


def main() -> int:
    """Run one trial and print the verdict."""
    rows = int(os.environ.get("ROWS") or ROWS_DEFAULT)
    if rows < ROWS_MIN:
        sys.stderr.write(f"ROWS must be at least {ROWS_MIN}, not {rows}\n")
        return 2
    seed, folder = new_seed(), open_directory()
    kills = int(os.environ.get("BOOTSTRAP_KILLS") or KILLS_DEFAULT)
    try:
        with serve_databases(os.environ.get(SERVER_VARIABLE)) as server:
            database = server.create(GuardLevel.LEAN)
            verdict = trial(database, folder, rows=rows, seed=seed, kills=kills)
            server.drop(database)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    for name, number in verdict.counts.items():
        sys.stdout.write(f"{number:>10,}  {name}\n")
    rate = verdict.rows / max(verdict.run_seconds, 0.001)
    sys.stdout.write(f"killed {verdict.kills} times; the last run took {verdict.rows:,} rows, {rate:,.0f} a second\n")
    for problem in verdict.problems[:PROBLEMS_SHOWN]:
        sys.stdout.write(f"WRONG: {problem}\n")
    sys.stdout.write(f"{len(verdict.problems)} of {rows:,} rows are not as planted\n")
    return int(bool(verdict.problems))


if __name__ == "__main__":
    sys.exit(main())
