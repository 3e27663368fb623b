"""`python -m examples.flights`, which `make demo` runs: the report, then the evidence as the last line."""

import sys
from typing import Final

import psycopg
from rich.console import Console

from examples.flights.run import run
from examples.flights.settings import DemoSettings, InvalidChoice
from seapost.errors import SeapostError
from seapost.harness import DataMissing
from seapost.runtime.signals import interruptible

EXIT_BROKEN: Final = 1
EXIT_USAGE: Final = 2
EXIT_INTERRUPTED: Final = 130
WIDTH_WITHOUT_TERMINAL: Final = 110


def main() -> int:
    """Return 0 if every guarantee held, 1 if not, and 2 for invalid settings."""
    console = Console(highlight=False)
    if not console.is_terminal:
        console = Console(highlight=False, width=WIDTH_WITHOUT_TERMINAL)
    try:
        with interruptible():
            outcome = run(DemoSettings.from_environment(), console)
    except (InvalidChoice, DataMissing) as error:
        print(f"demo: {error}", file=sys.stderr)
        return EXIT_USAGE
    except (SeapostError, psycopg.Error) as error:
        print(f"demo: {error}", file=sys.stderr)
        return EXIT_BROKEN
    except KeyboardInterrupt:
        print("demo: interrupted; all child processes were stopped", file=sys.stderr)
        return EXIT_INTERRUPTED
    print(outcome.evidence.line(), flush=True)
    if outcome.drilled is not None:
        print(outcome.drilled.line(), flush=True)
    is_good = outcome.evidence.holds and (outcome.drilled is None or outcome.drilled.holds)
    return 0 if is_good else EXIT_BROKEN


if __name__ == "__main__":
    sys.exit(main())
