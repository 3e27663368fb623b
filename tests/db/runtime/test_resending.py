"""A repaired endpoint gets its backlog after a retry-now or a replay, however many attempts the outage has used."""

import asyncio
import json
import re
import socket
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

import seapost
from seapost import runtime
from seapost.cli.main import run
from seapost.dispatcher.webhooks import gates
from tests.db.runtime.test_endpoints import LOOKUPS, Notified, declare, shop
from tests.kit import old_events
from tests.kit.documents import ROOT
from tests.kit.eventually import eventually_async
from tests.kit.webhooks import NEW, status

pytestmark = pytest.mark.req("WHK-05")

GUIDE = {"backoff_min_seconds": 0.1, "backoff_base_seconds": 1, "backoff_max_seconds": 21_600}
AGE = "update seapost.delivery_ready set attempt_count = attempt_count + 20, available_at = now() + '1 day'"
FAR = "select count(*) from seapost.delivery_ready where available_at > now() + '5 hours'"


def backlog(site, count):
    """Deliveries of two days ago, with many attempts, that are not due."""
    with site.admin.transaction():
        at = datetime.now(UTC) - timedelta(days=2)
        event_ids = [site.notify("acme", event_id=old_events.identifier(at))[0] for _ in range(count)]
        site.admin.execute(AGE)
    return event_ids


@pytest.fixture
def port():
    """A socket that refuses connections until a server listens on it."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


async def accept(reader, writer):
    """Answer one request with 204."""
    with closing(writer):
        await reader.readuntil(b"}}")
        writer.write(status(204))


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("how", ["retry-now", "replay"])
async def test_a_resend_just_after_a_failed_probe_sends_everything(database, monkeypatch, port, how):
    """Before the repair, what was not sent waits for hours, and the circuit breaker would stay open for an hour."""
    known, get = set(), gates.Gates.get

    def remember(self, key, new):
        found = get(self, key, new)
        known.add(found[0])
        return found

    monkeypatch.setattr(gates.Gates, "get", remember)
    options = {"breaker_failures": 1, "breaker_open_seconds": 3_600, "retry_after_max_seconds": 1}
    async with shop(database, **GUIDE, **options) as site:
        operator = runtime.Operator(settings=site.settings())
        site.add("acme", f"http://127.0.0.1:{port.getsockname()[1]}")
        event_ids = backlog(site, 12)
        await operator.retry_now("hooks", event_ids[0])
        await eventually_async(lambda: any(gate.breaker.last_request_failed for gate in known))
        for gate in known:  # two days pass
            gate._failing_since -= 2 * 86_400
        await operator.retry_now("hooks")
        await eventually_async(lambda: site.one(FAR) >= 9, deadline_seconds=60)
        await eventually_async(lambda: not site.one("select count(*) from seapost.delivery_lease"))
        repaired = await asyncio.start_server(accept, sock=port)
        if how == "retry-now":
            await operator.retry_now("hooks")
        else:
            for kind in ("retire", "replay"):
                selection = runtime.Selection(destination="hooks", event_ids=event_ids, withdrawn=kind == "replay")
                await operator.redelivery.run(await operator.redelivery.preview(kind, selection), key=kind, case="C")
        with closing(repaired):
            await site.delivered(event_ids)


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("lookup", [LOOKUPS["sync"], True], ids=["lookup", "fixed URL"])
async def test_a_rate_limit_delays_a_backlog_only_while_it_lasts(database, lookup):
    """Neither the deliveries that got 429, nor those that the hold kept back, wait for their attempts."""
    async with shop(database, lookup, run=False, **GUIDE, breaker_open_seconds=0.1) as site:
        site.add("acme")
        site.answers["acme"] = status(429, "retry-after: 1\r\n")
        event_ids = backlog(site, 24)
        address = {"url": f"{site.url}/acme", "webhook_secrets": [NEW]} if lookup is True else {}
        async with runtime.Worker(declare(lookup), settings=site.settings(**address)):
            await runtime.Operator(database.dsn).retry_now("hooks")
            await site.reaches(event_ids, "last_error_code is not null")
            del site.answers["acme"]
            await site.delivered(event_ids)


async def test_retry_now_ends_the_pause_that_a_repaired_endpoint_had_asked_for(database):
    """A new event waits for the hour, also after a resend to another customer."""
    async with shop(database, **GUIDE) as site:
        operator = runtime.Operator(settings=site.settings())
        for name in "acme", "zeta":
            site.add(name)
        site.answers["acme"] = status(503, "retry-after: 3600\r\n")
        event_ids = backlog(site, 6)
        await operator.retry_now("hooks")
        await site.reaches(event_ids, "last_error_code is not null and status = 'pending'")
        with site.admin.transaction():
            other = site.notify("zeta")
            site.admin.execute(AGE)
        await operator.retry_now("hooks", other[0])
        await site.delivered(other)
        del site.answers["acme"]
        event_ids += (new := site.notify("acme"))
        await site.reaches(new, "last_error_code = 'capacity_protected'")
        await operator.retry_now("hooks")
        await site.delivered(event_ids)


async def test_a_replay_of_a_retrying_event_names_the_command_that_sends_it(database, capsys):
    """The printed command works."""
    async with shop(database, **GUIDE) as site:
        site.add("acme")
        [event_id, _] = backlog(site, 2)
        replay = ["destination", "replay", "hooks", f"--event={event_id}", "--case=C", "--yes"]
        await asyncio.to_thread(run, [*replay, "--dsn", database.dsn])
        [command] = re.findall("`seapost (.*)`", capsys.readouterr().out)
        assert await asyncio.to_thread(run, [*command.split(), "--dsn", database.dsn]) == 0
        await site.delivered([event_id])
        assert len(site.requests) == 1


async def test_the_guide_shows_a_real_body(database):
    """Only the event's own values differ."""
    shown = json.loads(re.search("```json\n(.*?)```", (ROOT / "docs/events/webhooks.md").read_text(), re.DOTALL)[1])
    async with shop(database) as site:
        site.add("acme")
        with site.admin.transaction():
            event_id = seapost.append(site.admin, Notified(to="acme", number=1), key=17, revision=1, tenant="acme")
        await site.delivered([event_id])
    sent = json.loads(site.requests[0].body)
    own = {"id": str(event_id), "type": "customer.notified@1", "data": {"to": "acme", "number": 1}}
    own |= {"timestamp": sent["timestamp"], "aggregate": shown["aggregate"] | {"kind": "customer"}}
    assert sent == shown | own
    assert re.sub(r"\d", "0", sent["timestamp"]) == re.sub(r"\d", "0", shown["timestamp"])
