"""Hypothesis settings: a slow machine fails no test, and a failure in CI can be repeated with `CI=1`.

`FRESH=1` draws new examples even in CI. A failure then prints the decorator that repeats it.
"""

import math
import os

from hypothesis import HealthCheck, settings


def examples(full):
    """How many examples to draw: all with `FULL=1`, and otherwise a quarter."""
    return full if os.environ.get("FULL") else math.ceil(full / 4)


settings.register_profile(
    "seapost",
    max_examples=examples(100),
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    print_blob=True,
    derandomize="CI" in os.environ and not os.environ.get("FRESH"),
)
settings.load_profile("seapost")
