"""Streams that a guardrail stops, and calls whose attempt is lost, in a proxy that collects no garbage."""

import asyncio
from contextlib import suppress
from itertools import product

import httpx

from tests.gateway import oracle, processes
from tests.gateway.calls import Kind
from tests.gateway.check import CALLERS, client_of, say

APIS = {"chat": "v1/chat/completions", "responses": "v1/responses", "messages": "v1/messages"}
PATHS = APIS | {"cursor": "cursor/chat/completions"}
MODELS = {"gpt": "openai/gpt", "claude": "anthropic/claude", "gemini": "gemini/gemini-pro"}
WAYS = ["filter", *map("-".join, product(("before", "after"), ("raises", "returns", "closes", "refuses")))]
"""LiteLLM's content filter, and those of `saboteurs` on either side of the plug-in."""
FILTER = {
    "guardrail": "litellm_content_filter",
    "mode": "post_call",
    "blocked_words": [{"keyword": word, "action": "BLOCK"} for word in ("ab", "abcd")],
}


async def every_route(check):
    """A stopped stream is billed exactly, a lost attempt is listed with its hold, and a cache hit is free."""
    proxy, start = await _start(check), len(check.made)
    client, names = client_of(proxy), [f"{way}.{name}" for way, name in product(WAYS, MODELS)]
    stopped = [("stopped", *case) for case in product(PATHS, names)] + [("chunks", "chat", one) for one in MODELS]
    pending = iter(stopped)
    async with httpx.AsyncClient(base_url=proxy.url, trust_env=False, timeout=60) as http:

        async def caller():
            for case in pending:
                number = len(check.made) + 1
                try:
                    await _be_stopped(check, http, *case)
                except httpx.ReadTimeout:
                    check.faults.append(f"{case} got no answer; the provider served {check.provider.served[number]}")

        await asyncio.gather(*(caller() for _ in range(CALLERS)))
    hang_ups = [Kind(*case, "hangup", stream=True) for case in product(APIS, [*MODELS, "after-raises.claude"])]
    await check.mix(client, hang_ups, is_calm=False, accounts=["stopped"])
    plain = [Kind(*case) for case in product(APIS, MODELS, ("ok", "cached"), (False, True))]
    plain += [Kind("embeddings", "embed", fate) for fate in ("ok", "cached")]
    for account in ("stopped", "lost"):
        await check.mix(client, plain, is_calm=True, accounts=[account])
    await check.reported()
    await _audit(check, range(start + 1, len(check.made) + 1))
    proxy.stop()
    say(f"checked {len(stopped)} guarded streams, and {len(plain)} calls with a lost attempt")


async def _start(check):
    models = [(name, model, {}) for name, model in (MODELS | {"embed": "openai/embed"}).items()]
    for way, (name, model) in product(WAYS, MODELS.items()):
        models.append((f"{way}.{name}", model, {"guardrails": ["words"]} if way == "filter" else {}))
    first, *others = (f"tests.gateway.saboteurs.{one}" for one in ("before", "after", "loss", "chunks"))
    sections = {
        "model_list": [  # an earlier step has published the book openai/gpt, which a new proxy would prefer
            processes.deployment(check.provider, *one) | {"model_info": {"oceanway_price_book": one[1].split("/")[1]}}
            for one in models
        ],
        "guardrails": [{"guardrail_name": "words", "litellm_params": FILTER}],
        "router_settings": {"num_retries": 0, "disable_cooldowns": True},
        "litellm_settings": {
            "callbacks": [first, "oceanway.litellm.billing", *others],
            "cache": True,
            "cache_params": {"type": "local", "mode": "default_off"},
            "telemetry": False,
        },
    }
    proxy = check.proxy("stops", {"timeout_seconds": 30}, sections=sections)
    await proxy.start()
    for account in ("stopped", "chunks", "lost"):
        await check.books.create_account(account, "USD")
        await check.books.top_up(account, 100, reference=account)
    return proxy


async def _be_stopped(check, http, account, api, model):
    """The fate `hangup` makes the provider pause between events. This caller leaves only at the guardrail's error."""
    number, kind, text = len(check.made) + 1, Kind(api, model, "hangup", stream=True), ""
    check.made[number] = account, kind
    said = [{"role": "user", "content": f"<<{number} hangup>>"}]
    body = {"input": said} if api in {"responses", "cursor"} else {"messages": said, "max_tokens": 50}
    body |= {"model": model, "stream": True}
    headers = {"authorization": f"Bearer sk-{account}-{number}", "connection": "close"}
    with suppress(httpx.RemoteProtocolError):  # LiteLLM cuts the connection of some streams that it blocks
        async with http.stream("POST", PATHS[api], json=body, headers=headers) as answer:
            async for part in answer.aiter_text():
                if "blocked" in (text := text + part):
                    return
    if not (api == "responses" and model.startswith("filter")):  # the filter lets this API's events pass
        check.expect(f"{kind} reached its last word", '"d"' in text, wanted=False)


async def _audit(check, numbers):
    runs = await check.runs()
    for number in numbers:
        (account, kind), served = check.made[number], check.provider.served[number]
        own = [run for run in runs if run.tags.get("key_alias") == str(number)]
        found = [(run.total, (run.error or "").partition(":")[0]) for run in own if run.total or run.error]
        wanted = [(0, "no_count") if account == "lost" else (oracle.cost(one), "") for one in served]
        check.expect(f"{kind} of {account}", sorted(found), sorted(wanted) or "a call of the provider")
    kept = sum(run.reserved for run in runs if run.account == "lost" and run.error)
    for account, held in (("stopped", 0), ("chunks", 0), ("lost", kept)):
        check.expect(f"held for {account}", (await check.books.account(account)).reserved, held)
    hits = {check.made[one] for one in numbers if len(check.provider.served[one]) == 1}
    hits = {(account, kind.stream) for account, kind in hits if kind.fate == "cached"}
    check.expect("cache hits, whole and streamed", hits, set(product(("stopped", "lost"), (False, True))))
