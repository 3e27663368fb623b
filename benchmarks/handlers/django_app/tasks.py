"""The task that `procrastinate worker` discovers."""

# pyright: reportMissingImports=false, reportUnknownMemberType=false, reportUnknownVariableType=false
# Procrastinate is installed in a separate environment, which the type checker does not see.

from procrastinate.contrib.django import app

from benchmarks.handlers.django_app.models import store
from benchmarks.handlers.workloads import ENTRYPOINT

task = app.task(name=ENTRYPOINT)(store)
