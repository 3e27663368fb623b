"""`make proof-faults FAULTS=n SEED=n`: n faults under a proof of completeness; exit code 1 when one is not noticed.

The server is the embedded one, or the one that SEAPOST_TEST_DSN names.
"""

import os
import random
import sys
from typing import Final

from rich.console import Console
from rich.table import Table

from seapost.database.installer import GuardLevel
from seapost.testing import serve_databases
from tests.kit import accounts as kit
from tests.kit.database import SERVER_VARIABLE
from tests.kit.kernel import Kernel
from tests.kit.seeds import new_seed
from tests.proof.campaign import Tally, campaign
from tests.proof.scene import complete_version

FAULTS_DEFAULT: Final = 10_000
FAULTS_MAX: Final = 1_000_000


def main() -> int:
    """Run one campaign and print what was planted and what was missed."""
    faults = int(os.environ.get("FAULTS") or FAULTS_DEFAULT)
    if not 1 <= faults <= FAULTS_MAX:
        sys.stderr.write(f"FAULTS must be from 1 to {FAULTS_MAX}, not {faults}\n")
        return 2
    choice = random.Random(new_seed())
    with serve_databases(os.environ.get(SERVER_VARIABLE)) as server:
        database = server.create(GuardLevel.LEAN)
        try:
            kit.prepare_database(database, "1", "2")
            with database.connect(autocommit=True) as connection:
                complete_version(database, Kernel(connection))
                tally = campaign(connection, choice, faults, narrow=True)
        finally:
            server.drop(database)
    _report(tally)
    return int(tally.missed.total() > 0)


def _report(tally: Tally) -> None:
    table = Table("row", "what", "planted", "missed", "missed without --rehash", "missed by status", box=None)
    for name, number in sorted(tally.planted.items()):
        missed = (tally.missed, tally.missed_plainly, tally.missed_by_status)
        table.add_row(*name.split(" ", 1), f"{number:,}", *(f"{one[name]:,}" if one[name] else "" for one in missed))
    Console(width=150).print(table)
    planted, found = tally.planted.total(), tally.planted.total() - tally.missed.total()
    sys.stdout.write(f"{found:,} of {planted:,} faults noticed; {tally.controls:,} controls complete\n")


if __name__ == "__main__":
    sys.exit(main())
