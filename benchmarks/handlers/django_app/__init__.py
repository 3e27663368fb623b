"""A Django project with one handler, which `seapost_worker` or `procrastinate worker` runs."""

import os
from importlib import import_module

if "BENCH_BROKER_URL" in os.environ:
    import_module(f"{__name__}.celery_app")
