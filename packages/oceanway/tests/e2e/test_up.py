"""`oceanway up` as a process. The tutorial covers its first start."""

import asyncio
import json
import random
import re
from argparse import Namespace
from contextlib import ExitStack, nullcontext
from unittest.mock import Mock

import httpx
import psycopg
import pytest

from benchmarks import usage_import
from oceanway.runtime import hosting, local
from seapost.model.errors import InvalidSetting

SEED = 1


@pytest.mark.scenario
@pytest.mark.req("REF-37")
def test_an_import_is_exact_although_both_processes_are_killed(tmp_path, monkeypatch):
    """The restarted server keeps its data, its key and the user's settings, and refuses a second `up`."""
    rng, file = random.Random(SEED), tmp_path / "usage.csv"
    rows = [f"{1_768_573_800 + number // 4},{rng.randrange(8000)},{rng.randrange(900)}\n" for number in range(4000)]
    file.write_text("time,in,out\n" + "".join(rows))
    options = Namespace(files=[file], input="in", output="out", kills=2, run_per_row=False)
    monkeypatch.setattr(usage_import, "SHORT_LEASES", dict.fromkeys(usage_import.SHORT_LEASES, "2"))
    with ExitStack() as stack:
        installation = usage_import.Installation(stack, options)
        with installation.config.open("a") as settings:
            settings.write("[work]\nbatch = 7\n")
        assert usage_import.check(installation, options, "small"), f"seed {SEED}"
        assert installation.processes.members["up"].kills == 1
        assert installation.config.read_text().endswith("batch = 7\n")
        link = re.findall(r"Console: (\S+)", installation.processes.members["up"].log.read_text())[-1]
        assert " USD</strong>" in httpx.get(link, follow_redirects=True, timeout=60).text
        with (
            pytest.raises(InvalidSetting, match="already running"),
            local.open_installation(installation.config, None, ""),
        ):
            pass
        assert installation.processes.end(["up"]) == {"up": 0}


def test_setup_waits_for_the_end_of_a_write_freeze(tmp_path, monkeypatch, capsys):
    """It says so once, however long the freeze lasts."""
    results = [psycopg.errors.ReadOnlySqlTransaction] * 2 + [[]]
    monkeypatch.setattr(local.installing, "prepare", prepare := Mock(side_effect=results))
    monkeypatch.setattr(local, "FROZEN_RETRY_SECONDS", 0)
    local._prepare_when_writable(tmp_path, None, "oceanway")
    assert (prepare.call_count, capsys.readouterr().err.count("read-only")) == (3, 1)


async def test_a_part_is_stopped_once_and_before_the_api_has_drained():
    """The block stands for the API's shutdown. A second call would make a dispatcher abandon its deliveries."""
    stopped, ended = asyncio.Event(), asyncio.Event()
    stop = Mock(side_effect=ended.set)
    async with hosting._background(ended.wait(), stop, stopped):
        stopped.set()
        await asyncio.wait_for(ended.wait(), 10)
    assert stop.call_count == 1


def test_a_dsn_must_match_the_settings_file(tmp_path):
    """Otherwise `up` would install on one server and bill on another."""
    file = tmp_path / "oceanway.toml"
    file.write_text(f"[databases]\ncore = {json.dumps(f'host={tmp_path}/a dbname=oceanway_core')}\n")
    with (
        pytest.raises(InvalidSetting, match="other databases"),
        local.open_installation(file, f"host={tmp_path}/b", "oceanway"),
    ):
        pass


def test_an_address_in_the_environment_is_where_the_service_listens(tmp_path, monkeypatch):
    """The other services call it there."""
    with local.listen() as free:
        address = local.url_of(free)
    monkeypatch.setenv("OCEANWAY_ADDRESSES_GATEWAY", address)
    monkeypatch.setattr(
        local, "EmbeddedServer", lambda *_, **__: nullcontext(Mock(dsn=lambda name="": f"dbname={name}"))
    )
    monkeypatch.setattr(local, "_prepare_when_writable", Mock())
    with local.open_installation(tmp_path / "oceanway.toml", None, "oceanway") as (settings, services):
        assert settings.address("gateway") == local.url_of(services["gateway"]) == address
