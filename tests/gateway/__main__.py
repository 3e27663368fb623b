"""Pays by webhook, makes mixed calls while killing processes, disputes a payment, and checks every amount."""

import argparse
import asyncio
import json
import re
import signal
import statistics
import sys
import tempfile
import time
from decimal import Decimal
from importlib.metadata import version
from pathlib import Path

import httpx
import openai

from packages.oceanway.tests.kit.stripe_events import event, signed
from tests.gateway import breaks, calls, costs, failures, pages, parity, processes, stops
from tests.gateway.check import HOLD_SECONDS, Check, client_of, say

CHAT = calls.Kind("chat", "gpt", "ok")
PAID = 50
THIN = Decimal("0.01")
PRICES = {"input_tokens": "2.50", "output_tokens": "10"}
SEARCH = {"type": "web_search_20250305", "name": "web_search"}
JUDGE_MARK = {"internal_call_origin": "llm_as_a_judge_guardrail"}
MESSAGES = [{"role": "user", "content": "<<0 ok>>"}]


async def webhook(check, kind, account, **fields):
    """Send one of Stripe's events, twice."""
    subject = {"payment_intent": f"pi_{account}", "currency": "usd"} | fields
    delivery = signed(event(kind, subject, created=int(time.time())), processes.STRIPE_SECRET)
    async with httpx.AsyncClient(trust_env=False, timeout=60) as http:
        for _ in range(2):
            answer = await http.post(f"{check.up.url}/v1/webhooks/stripe", **delivery)
            check.expect(kind, answer.status_code, 200)


async def pay(check):
    """Fund the accounts. Globex pays half of its price with a coupon."""
    for name in ("acme", "globex", "bystander", "direct", "capped"):
        discount = PAID if name == "globex" else 0
        check.paid[name], check.funds[name] = PAID, PAID + discount
        amounts = {"amount_subtotal": check.funds[name] * 100, "amount_total": PAID * 100}
        paid = {"mode": "payment", "payment_status": "paid", "metadata": {"oceanway_account": name}} | amounts
        paid["total_details"] = {"amount_discount": discount * 100, "amount_tax": 0}
        await webhook(check, "checkout.session.completed", name, id=f"cs_{name}", **paid)
    await check.audit_cash()


async def refusals(check, proxy):
    """None of these reaches the provider, and none pauses a deployment."""
    await check.books.top_up("thin", THIN, reference="thin")
    check.paid["thin"] = check.funds["thin"] = THIN
    await check.books.set_limit("capped", "0.000001", tag="key", period="month")
    chat, before = "v1/chat/completions", len(check.provider.served[0])
    cases = [
        *[("empty", chat, {}, 402, "insufficient_quota")] * 8,
        ("empty", chat, {"stream": True, "model": "flaky"}, 402, "insufficient_quota"),
        ("empty", "v1/responses", {"input": "<<0 ok>>"}, 402, "insufficient_quota"),
        ("empty", "v1/messages", {"max_tokens": 5}, 402, "insufficient funds"),
        ("capped", chat, {"metadata": {"key": "other", "tags": ["key=other"]}}, 402, "spending_limit_exceeded"),
        ("", chat, {"user": "acme"}, 403, "no_account"),
        ("unknown", chat, {}, 403, "no_account"),
        ("acme", chat, {"model": "priceless"}, 400, "has no price"),
        ("acme", "v1/responses", {"input": "<<0 ok>>", "background": True}, 400, "cannot be billed"),
        ("acme", "v1/responses", {"input": "<<0 ok>>", "extra_body": {"model": "spare"}}, 400, "extra_body.model"),
        ("acme", chat, {"stream": True, "extra_body": {"stream_options": {}}}, 400, "extra_body.stream_options"),
        ("acme", chat, {"model": "gpt,claude", "fastest_response": True}, 400, "fastest_response"),
        ("acme", chat, {"service_tier": "flex"}, 400, "service_tier: has no price"),
        ("acme", "v1/messages", {"model": "claude", "max_tokens": 5, "tools": [SEARCH]}, 400, "web_search_requests"),
        ("acme", chat, {"models": ["flaky"]}, 400, "name one model"),
        ("acme", chat, {"metadata": {"is_silent_experiment": True}}, 400, "only the proxy"),
        ("acme", chat, {"fallbacks": [{"model": "spare", "metadata": JUDGE_MARK}]}, 400, "only the proxy"),
        (
            "thin",
            "v1/responses",
            {"input": [{"type": "item_reference", "id": "msg_1"}], "max_output_tokens": 16},
            402,
            "insufficient_quota",
        ),
        ("acme", "v1/completions", {"prompt": "<<0 ok>>"}, 400, "cannot be billed"),
        ("acme", "v1/images/generations", {"prompt": "a"}, 400, "cannot be billed"),
        ("acme", "v1/audio/speech", {"input": "a", "voice": "alloy"}, 400, "cannot be billed"),
        ("acme", "v1/moderations", {"input": "a"}, 400, "cannot be billed"),
        ("acme", "v1/rerank", {"query": "a", "documents": ["a"]}, 400, "cannot be billed"),
        ("acme", "v1beta/models/gpt:generateContent", {"contents": []}, 400, "cannot be billed"),
        ("acme", "openai_passthrough/v1/chat/completions", {}, 400, "cannot be billed"),
        ("acme", "anthropic/v1/messages", {}, 400, "cannot be billed"),
    ]
    async with httpx.AsyncClient(base_url=proxy.url, trust_env=False, timeout=60) as http:
        for team, path, body, status, text in cases:
            headers = {"authorization": f"Bearer sk-{team}-0"}
            answer = await http.post(path, json={"model": "gpt", "messages": MESSAGES} | body, headers=headers)
            if answer.status_code != status or text not in answer.text:
                check.faults.append(f"{path} for {team!r}: {answer.status_code} {answer.text[:300]}")
    check.expect("refused calls at the provider", len(check.provider.served[0]), before)


async def outage(check, client):
    """The provider fails in every way short of an error status. Afterwards no account needs an operator."""
    funds = check.paid["patient"] = check.funds["patient"] = 3 * THIN
    await check.books.top_up("patient", funds, reference="patient")
    await check.mix(client, calls.OUTAGE, is_calm=False, accounts=["patient"])
    await check.mix(client, check.random.sample(calls.OUTAGE, 10), is_calm=False)
    for account in ("patient", "acme", "globex"):
        check.expect(f"a call of {account} after the outage", await check.call(client, CHAT, account), 200)
    await check.reported()
    listed = await check.runs(state="expired")
    kept = [(check.made[int(one.tags["key_alias"])], one.error) for one in listed if "unanswered:" not in one.error]
    check.expect("attempts of the outage that count as served", kept, [])
    held = sum(one.reserved for one in listed if one.account == "patient")
    check.expect("the outage's holds exceed the funds", held > funds, wanted=True)
    check.expect("held after the outage", (await check.books.account("patient")).reserved, 0)
    answered = {one.price_book for one in await check.runs(account="patient") if one.total}
    check.expect("the fallback is billed", answered, {"spare", "gpt"})
    check.expect("status after the outage", (await check.command("status"))[0], 0)
    say(f"an outage left {len(listed)} unanswered attempts")


async def broken_streams(check):
    """What the caller received keeps its hold. A broken stream has the provider's ID and its counts so far."""
    await check.reported()
    for one in await check.runs(state="expired"):
        _, kind = check.made[int(one.tags["key_alias"])]
        counts = "input_tokens=.*" if kind.model == "claude" else ""
        wanted = {"cut": f"no_count: .*{counts}; response (chatcmpl-|resp_|msg_)", "uncounted": "no_count"}
        if not re.match(wanted.get(kind.fate, ""), one.error):
            check.faults.append(f"{kind} is listed as {one.error}")


async def own_calls(check, proxy, client):
    """The judge has no price and blocks an answer, which is billed. A later price book replaces none in use."""
    check.expect("a judged call", await check.call(client, calls.Kind("chat", "judged", "ok")), 422)
    check.expect("the proxy's own calls", set(check.provider.own), {"shadow", "judge"})
    check.expect("start-up", "the price book of mixed (azure/gpt) is gpt\n" in proxy.log.read_text(), wanted=True)
    await check.books.publish_prices("openai/gpt", PRICES, per=10**7)


async def exhaust(check, client):
    """Calls that end in review use up a small account, although none is billed."""
    kinds = [calls.Kind("chat", "gpt", fate) for fate in ("unpriced", "uncounted")] * 20
    await check.mix(client, kinds, is_calm=False, accounts=["thin"])
    check.expect("a call beyond the holds in review", await check.call(client, CHAT, "thin"), 402)


async def reviews(check):
    """`status` names each cause, and a waiver releases the hold."""
    code, output = await check.command("status", "--json", "--limit=1000")
    found = json.loads(output)["reviews"]
    check.expect(
        "status", (code, {one["id"] for one in found}), (7, {one.id for one in await check.runs(state="expired")})
    )
    check.expect(
        "causes", {one["cause"] for one in found} - {"expired", "unanswered"}, {"no_count", "unpriced", "other_model"}
    )
    thin = [one for one in found if one["account"] == "thin"]
    check.expect("a waiver", (await check.command("review", thin[0]["id"], "--waive"))[0], 0)
    held = sum(Decimal(one["held"]) for one in thin[1:])
    check.expect("funds after a waiver", (await check.books.account("thin")).available, THIN - held)
    check.expect("a waiver in bulk", (await check.command("review", "--account=thin", "--waive", "--yes"))[0], 0)
    check.expect("funds after that", (await check.books.account("thin")).available, THIN)


async def until(check, count):
    """Wait for a number of calls to begin."""
    while len(check.made) < count:  # noqa: ASYNC110
        await asyncio.sleep(0.005)


async def kills(check, proxy, client, count):
    """Kill OceanWay, serve without it, kill the proxy with its usage unreported, and start both again."""
    kinds = [check.random.choice(check.random.choice([calls.PLAIN] * 4 + [calls.ODD])) for _ in range(count)]
    start, third = len(check.made), count // 3
    load = asyncio.create_task(check.mix(client, kinds[:third], is_calm=False))
    await until(check, start + third // 2)
    check.up.stop()
    await until(check, start + third)
    check.excused |= check.in_flight | set(range(len(check.made) - 12, len(check.made) + 1))  # hung up, still running
    proxy.stop()
    await load
    waiting = len(list((check.directory / ".oceanway/litellm").glob("*.json")))
    check.expect("usage in the spool", waiting > third // 4, wanted=True)
    await asyncio.gather(check.up.start(), proxy.start())
    load = asyncio.create_task(check.mix(client, kinds[third : 2 * third], is_calm=False))
    await until(check, start + 2 * third)
    check.excused |= check.in_flight | set(range(len(check.made) - 12, len(check.made) + 1))
    proxy.stop()
    await load
    await proxy.start()
    await check.mix(client, kinds[2 * third :], is_calm=True)
    say(f"killed the proxy twice and OceanWay once; {waiting} calls waited in the spool")


async def dispute(check, client, billed):
    """A chargeback leaves what was spent as debt, and stops the account's calls."""
    for account in ("acme", "globex", "bystander"):
        spent = sum(run.total for run in billed if run.account == account)
        check.expect(
            f"balance of {account}", (await check.books.account(account)).balance, check.funds[account] - spent
        )
    disputed = {"id": "du_1", "charge": "ch_1", "amount": PAID * 100, "status": "needs_response"}
    await webhook(check, "charge.dispute.created", "acme", **disputed)
    spent = sum(run.total for run in billed if run.account == "acme")
    check.expect("balance after the dispute", (await check.books.account("acme")).balance, -spent)
    check.expect("a call after the dispute", await check.call(client, CHAT), 402)


async def latency(check):
    """Alternate between two proxies with only a master key, one of them without the plug-in; then stop OceanWay."""
    free = {"free_routes": ["moderation"]}
    pair = [check.proxy(name, settings, has_keys=False) for name, settings in (("billed", free), ("bare", None))]
    await asyncio.gather(*(one.start() for one in pair))
    clients = [client_of(one).with_options(default_headers={"x-oceanway-account": "direct"}) for one in pair]
    times = [[], []]
    for _ in range(220):
        for client, own in zip(clients, times, strict=True):
            began = time.perf_counter()
            await client.chat.completions.create(model="gpt", messages=MESSAGES, max_tokens=50)
            own.append((time.perf_counter() - began) * 1000)
            await asyncio.sleep(0.02)  # lets the report end, which would otherwise slow the other proxy
    billed, bare = (own[20:] for own in times)
    added = statistics.quantiles([one - other for one, other in zip(billed, bare, strict=True)], n=10)
    medians = f"{statistics.median(billed):.1f} ms with the plug-in, {statistics.median(bare):.1f} ms without"
    say(f"p50 {medians}; the pairs differ by {added[4]:.1f} ms at p50 and {added[8]:.1f} ms at p90")
    check.expect("a free route", (await clients[0].moderations.create(model="moderation", input="a")).id, "modr_1")
    check.expect("runs of the master key", (await check.books.totals("key", "direct"))[0].runs, 221)
    check.up.stop(signal.SIGTERM)
    try:
        await clients[0].chat.completions.create(model="gpt", messages=MESSAGES)
        check.faults.append("a call was served while OceanWay was down")
    except openai.APIStatusError as error:
        check.expect("a call while OceanWay is down", (error.status_code, error.type), (503, "billing_unavailable"))


async def misconfigured(check):
    """The proxy does not start with a wrong setting."""
    try:
        await check.proxy("wrong", {"when_down": "sometimes"}).start()
        check.faults.append("the proxy started with a wrong setting")
    except ChildProcessError as error:
        check.expect("the error names the setting", "oceanway.when_down" in str(error), wanted=True)


async def tutorial(check):
    """The tutorial's configuration bills its call, even with the plug-in in the wrong list."""
    page = (processes.ROOT / "docs/oceanway/tutorial.md").read_text()
    text = page.partition("```yaml\n")[2].partition("```")[0].replace("  callbacks:", "  success_callback:")
    proxy = check.proxy("tutorial", {}, text=text)
    await asyncio.gather(proxy.start(), check.books.publish_prices("large-model", PRICES, per=10**6))
    key, headers = re.search(r"Bearer ([\w-]+)", page)[1], {"x-oceanway-account": "direct"}
    chat = client_of(proxy).with_options(api_key=key, default_headers=headers).chat.completions.with_raw_response
    answer = await chat.create(model="large-model", messages=MESSAGES)
    check.expect("the tutorial", str((await check.books.bill(answer.headers["x-oceanway-run"])).total), "0.000225")
    proxy.stop()


async def prove(check):
    """`oceanway prove` passes once nothing is in flight."""
    deadline = time.monotonic() + 60
    while (result := await check.command("prove"))[0] and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(1)
    check.expect(f"oceanway prove\n{result[1]}", result[0], 0)
    say(f"oceanway prove exits with {result[0]}")


async def only(check, part):
    """One of the comparisons."""
    await check.set_up()
    await part.compare(check)
    await prove(check)


async def run(check, count):
    """All steps."""
    await check.set_up()
    await pay(check)
    proxy = check.proxy("proxy", {"when_down": "serve", "hold_seconds": HOLD_SECONDS}, workers=2)
    await proxy.start()
    client = client_of(proxy)
    await refusals(check, proxy)
    await outage(check, client)
    await check.mix(client, calls.PLAIN + calls.ODD, is_calm=True)
    await broken_streams(check)
    await breaks.every_provider(check, client)
    await own_calls(check, proxy, client)
    await exhaust(check, client)
    await kills(check, proxy, client, count - len(check.made))
    billed = await check.audit()
    await reviews(check)
    await dispute(check, client, billed)
    proxy.stop()
    await parity.compare(check)
    await costs.compare(check)
    await stops.every_route(check)
    await failures.compare(check)
    await asyncio.gather(misconfigured(check), tutorial(check))
    await pages.compare(check)
    await prove(check)
    await latency(check)


def main():
    """Exit with 1 if anything is wrong, and then keep the logs."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--calls", type=int, default=1000)
    part = {"dest": "part", "action": "store_const"}
    parser.add_argument("--streams", **part, const=parity, help="only compare streams with whole answers")
    parser.add_argument("--prices", **part, const=costs, help="only compare bills with LiteLLM's costs")
    parser.add_argument("--failures", **part, const=failures, help="only make calls that fail before any output")
    parser.add_argument("--console", **part, const=pages, help="only follow a payment and a call to the console")
    options = parser.parse_args()
    say(f"seed {options.seed}; " + ", ".join(f"{one} {version(one)}" for one in ("litellm", "openai", "stripe")))
    check = Check(Path(tempfile.mkdtemp(prefix="gateway-")), options.seed)
    check.directory.chmod(0o755)  # as root, the embedded server runs as another user
    try:
        asyncio.run(only(check, options.part) if options.part else run(check, options.calls))
    finally:
        for proxy in check.proxies:
            proxy.stop()
        check.up.stop(signal.SIGTERM)
        say("".join(f"WRONG {fault}\n" for fault in check.faults) + f"the logs are in {check.directory}")
    sys.exit(bool(check.faults))


if __name__ == "__main__":
    main()
