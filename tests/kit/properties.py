"""Hypothesis settings: a slow machine fails no test, and a failure in CI can be repeated with `CI=1`."""

import os

from hypothesis import HealthCheck, settings

settings.register_profile(
    "seapost",
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    print_blob=True,
    derandomize="CI" in os.environ,
)
settings.load_profile("seapost")
