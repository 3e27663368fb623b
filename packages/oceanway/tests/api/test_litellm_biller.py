"""The part of the LiteLLM plug-in that needs no LiteLLM. `make verify WHAT=gateway` tests its hooks."""

import asyncio
import socket
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from types import SimpleNamespace

import pytest

from oceanway.api.keys import Scope
from oceanway.client import AsyncClient, Client, Conflict
from oceanway.litellm import biller, requests, settings
from oceanway.litellm.requests import Refusal
from oceanway.litellm.spool import ProviderCall, Spool
from seapost.errors import InvalidSetting

USAGE = {"prompt_tokens": 10, "completion_tokens": 2}


def _call(name, **fields):
    fields = {"account": "shop", "price_books": ["openai/m", "m"], "tags": {"key": "k"}} | fields
    return ProviderCall(id=name, occurred_at=datetime.now(UTC), **fields)


async def _until(condition):
    async with asyncio.timeout(30):
        while not await asyncio.to_thread(condition):  # noqa: ASYNC110
            await asyncio.sleep(0.02)


async def test_usage_from_an_outage_is_billed_once_by_the_next_workers(api, tmp_path, monkeypatch):
    """Held, unheld and expired calls are billed, one without funds waits for them, and the others are listed."""
    monkeypatch.setattr(biller, "REPLAY_SECONDS", 0.02)
    monkeypatch.setattr(biller, "BLOCKED_SECONDS", 0.1)
    key, chosen = api.key(), settings.read({"spool": tmp_path, "when_down": "serve", "hold_seconds": 1})
    with Client(api.url, key) as books, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        books.publish_prices("m", {"input_tokens": "0.01", "output_tokens": "0.1"})
        for account in ("shop", "poor"):
            books.create_account(account, "USD")
        books.top_up("shop", 10, reference="shop")
        for name in ("held", "expired", "unpriced", "free"):
            books.admit("shop", "m", reserve=1, run_id=name)
        for name in ("expired", "free"):
            books.close_run(name, outcome="expired")
        async with AsyncClient(f"http://127.0.0.1:{closed.getsockname()[1]}", key, retry_seconds=0) as down:
            with pytest.raises(Refusal, match="unavailable"):
                await biller.Biller(down, settings.read({"spool": tmp_path})).admit(_call("no"), {"input_tokens": 1})
            first = biller.Biller(down, chosen)
            await first.admit(_call("killed"), {"input_tokens": 1})
            for name in ("held", "expired"):
                first.finish(_call(name, price_books=["m"], is_held=True, usage=USAGE))
            first.finish(_call("unpriced", price_books=["m"], is_held=True, usage=USAGE | {"service_tier": "flex"}))
            first.finish(_call("unheld", usage=USAGE))
            first.finish(_call("poor", account="poor", usage=USAGE))
            first.finish(_call("error"))
            first.finish(_call("free", price_books=["m"], is_held=True))
            await asyncio.wait(list(first._reports))
        async with AsyncClient(api.url, key) as up:
            workers = [biller.Biller(up, chosen) for _ in range(2)]
            for worker in workers:
                worker.start()
            await _until(lambda: [path.stem for path in tmp_path.glob("*.json")] == ["poor"])
            books.top_up("poor", 1, reference="poor")
            await _until(lambda: not any(tmp_path.glob("*.json")))
            for worker in workers:
                worker._replay.cancel()
        assert [books.account(name).balance for name in ("shop", "poor")] == [Decimal("9.1"), Decimal("0.7")]
        assert books.account("shop").available == Decimal("8.1") - books.run("killed").reserved
        assert {run.id for run in books.list_runs(state="expired").runs} == {"killed", "unpriced"}
        assert books.run("killed").error == "no_count: the proxy ended during the call; response unknown"
        assert books.run("unpriced").error.startswith("unpriced: usage: is in a tier that has no price")


async def test_an_admission_that_arrives_after_its_release_holds_nothing(api, tmp_path):
    """The call was refused when its admission timed out."""
    async with AsyncClient(api.url, api.key()) as books:
        await books.publish_prices("m", {"input_tokens": "0.01"})
        await books.create_account("shop", "USD")
        await books.top_up("shop", 10, reference="shop")
        worker = biller.Biller(books, settings.read({"spool": tmp_path}))
        for call in (_call("late"), _call("stranger", account="unknown"), _call("priceless", price_books=["x"])):
            worker.finish(call)
        await asyncio.gather(*worker._reports)
        with suppress(Conflict):
            await books.admit("shop", "m", estimate={"input_tokens": 100}, run_id="late", tags={"key": "k"})
        assert (await books.account("shop")).available == 10
        assert not any(tmp_path.glob("*.json"))


async def test_a_call_that_has_ended_in_another_worker_causes_no_refusal(api, tmp_path):
    """The account covers one hold, and the first call's report has not arrived."""
    async with AsyncClient(api.url, api.key()) as books:
        await books.publish_prices("m", {"input_tokens": "0.01", "output_tokens": "0.1"})
        await books.create_account("shop", "USD")
        await books.top_up("shop", "1.5", reference="shop")
        worker, first = biller.Biller(books, settings.read({"spool": tmp_path})), _call("first", usage=USAGE)
        await worker.admit(first, {"output_tokens": 10})
        with pytest.raises(Refusal, match="insufficient funds"):
            await worker.admit(_call("early"), {"output_tokens": 10})
        Spool(tmp_path).put(first, biller.REPLAY_SECONDS)
        await worker.admit(_call("second"), {"output_tokens": 10})
        assert (await books.account("shop")).available == Decimal("0.2")


async def test_a_later_price_book_never_replaces_the_one_in_use(api, tenant, tmp_path, caplog):
    """Not after a restart either, and the log names both. Another deployment and another tenant choose anew."""
    async with (
        AsyncClient(api.url, api.key(tenant)) as books,
        AsyncClient(api.url, api.key()) as others,
        AsyncClient(api.url, api.key(tenant, {Scope.METER})) as proxy,
    ):

        def book(*names, client=proxy):
            return biller.Biller(client, settings.read({"spool": tmp_path})).describe(names)

        assert "publish one of the price books gpt, retail" in await book("gpt", "retail")
        await books.publish_prices("retail", {"input_tokens": 3})
        assert (await book("gpt", "retail"), caplog.text) == ("retail", "")
        for client in (books, others):
            await client.publish_prices("gpt", {"input_tokens": 1})
        assert await book("gpt", "retail") == "retail"
        assert "['retail', 'gpt'] all fit; retail is in use" in caplog.text
        assert await book("openai/gpt", "gpt", "Our model") == await book("gpt", "retail", client=others) == "gpt"


async def test_a_choice_among_the_former_names_stays_and_the_log_names_a_better_book(api, tenant, tmp_path, caplog):
    """A deployment without such a choice takes the best book."""
    async with AsyncClient(api.url, api.key(tenant)) as client:
        describe = biller.Biller(client, settings.read({"spool": tmp_path})).describe
        for name in ("m", "retail"):
            await client.publish_prices(name, {"input_tokens": 1})
        assert await describe(["converse/m", "retail"]) == "retail"
        assert await describe(["converse/m", "m", "retail"], ["converse/m", "retail"]) == "retail"
        assert "retail is in use, but m fits better" in caplog.text
        assert await describe(["invoke/m", "m", "retail"], ["invoke/m", "retail"]) == "m"


def test_only_the_master_key_chooses_its_account():
    """Another key pays by its team or user, and its secret is no tag."""
    key, fields = SimpleNamespace(api_key="secret", team_id=None, user_id="ana"), ("team_id", "user_id")
    account, tags = requests.payer(key, None, fields, is_master=False)
    assert (account, tags["user"], len(tags["key"])) == ("ana", "ana", 64)
    assert requests.payer(key, "acme", fields, is_master=True) == ("acme", {"key": "master"})
    for header, names, is_master in [("acme", fields, False), (None, fields, True), (None, ["team_id"], False)]:
        with pytest.raises(Refusal):
            requests.payer(key, header, names, is_master=is_master)


def test_the_estimate_covers_every_choice_and_ignores_the_size_of_an_image():
    """Without a limit in the request, the model's counts."""
    request = {"input": ["x" * 3000, "data:image/png;base64," + "A" * 10**6], "max_tokens": "100", "n": 3}
    assert requests.limits(request, "acompletion", 9000) == {"input_tokens": 3009, "output_tokens": 300}
    assert requests.limits({"max_tokens": -1}, "acompletion", 9000)["output_tokens"] == 9000


@pytest.mark.parametrize(
    ("route", "own"),
    [
        ("acompletion", {"max_tokens", "max_completion_tokens"}),
        ("aresponses", {"max_output_tokens"}),
        ("anthropic_messages", {"max_tokens"}),
    ],
)
@pytest.mark.parametrize("name", ["max_tokens", "max_completion_tokens", "max_output_tokens"])
def test_only_a_limit_that_reaches_the_provider_bounds_the_hold(route, own, name):
    """Another route's limit and a dropped one leave the model's longest answer."""

    def held(kept=None, **more):
        return requests.limits({name: 5} | more, route, 9000, kept)["output_tokens"]

    expected = 5 if name in own else 9000
    assert held() == held(["max_tokens", "max_completion_tokens"], additional_drop_params=["seed"]) == expected
    assert held(["seed"]) == held(additional_drop_params=[name]) == held(additional_drop_params=["max_tokens"]) == 9000
    assert held(extra_body={"max_tokens": 8000}) == 9000


def test_a_misspelled_setting_is_an_error():
    """It stops the proxy."""
    with pytest.raises(InvalidSetting, match=r"callback_settings\.oceanway\.whendown"):
        settings.read({"whendown": "serve"})
    with pytest.raises(InvalidSetting, match="free_routes: acompletion is billed"):
        settings.read({"free_routes": ["moderation", "acompletion"]})
