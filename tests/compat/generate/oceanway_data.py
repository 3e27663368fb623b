"""Writes `stored/RELEASE/oceanway.tar.xz`: five databases with runs at each stage, settings, keys and passwords."""

import sys
from contextlib import nullcontext
from importlib import import_module
from pathlib import Path
from unittest import mock

import pytest

from oceanway.pipeline.reads.server import Serving
from packages.oceanway.tests.kit.lives import Life
from seapost.dispatcher.settle import Settler
from tests.compat.installation import empty


class Crash(BaseException):
    """Stops a dispatcher or a worker in mid-step."""


def _start(site, pipeline, name):
    life = Life(pipeline, name).admit()
    attempt = life.attempt()
    site.client[name] = [one.canonical().decode() for one in (life.manifest, attempt.manifest, attempt.binding)]
    return life, attempt


def _execute(site, pipeline, name, tokens):
    life, attempt = _start(site, pipeline, name)
    life.finish(attempt)
    life.usage(attempt, tokens)
    life.cost(attempt, "0.31")
    life.close()


def write(site, release):
    """Leave one run at each stage, and from 0.2.0 on a tenant of the API."""
    api = None if release == "0.1.0" else import_module(f"{__package__}.oceanway_api_data")
    site.run("oceanway init --server user=postgres")  # host and port come from PGHOST and PGPORT
    with site.pipeline() as pipeline, api.tenant(site, pipeline, release) if api else nullcontext():
        _execute(site, pipeline, "settled", "100")
        _start(site, pipeline, "open")
        pipeline.settle()

        _execute(site, pipeline, "work-leased", "150")
        pipeline.deliver()
        for loop in ("metering", "finalization"):
            with mock.patch.object(Serving, "answer", side_effect=Crash), pytest.raises(Crash):
                pipeline.work(loop)

        _execute(site, pipeline, "unacknowledged", "200")
        for _destination in range(4):  # of core, execution (two) and gateway
            with mock.patch.object(Settler, "run_once", side_effect=Crash), pytest.raises(Crash):
                pipeline.deliver()

        _execute(site, pipeline, "pending", "250")


if __name__ == "__main__":
    with empty() as installation:
        write(installation, Path(sys.argv[1]).name)
        installation.save(Path(sys.argv[1], "oceanway.tar.xz"))
