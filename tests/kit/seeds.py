"""Seeds of random tests: a fresh one for each run, printed, and given back by SEAPOST_SEED to play a run again."""

import os
import random
from typing import Final

SEED_VARIABLE: Final = "SEAPOST_SEED"


def new_seed() -> int:
    """Return the seed of this run and say it; a failed test shows what was said."""
    seed = int(os.environ.get(SEED_VARIABLE) or random.SystemRandom().randrange(2**32))
    print(f"{SEED_VARIABLE}={seed} plays this run again")  # noqa: T201 - pytest shows it when the test fails
    return seed


def varied(seed: int) -> int:
    """Return `seed`, or with `FRESH=1` a new one. Its remainder by 12 stays, because it may choose a variant."""
    return 12 * new_seed() + seed if os.environ.get("FRESH") else seed
