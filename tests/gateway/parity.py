"""A stream costs what the whole answer costs, and both cost what the provider has counted.

Each row is an endpoint, a deployment and an option. The provider gives the same answer whole, streamed and cut short.
"""

import asyncio
import json
import time
from collections import defaultdict
from decimal import Decimal
from itertools import cycle, product

from tests.gateway import formats, oracle, processes
from tests.gateway.calls import Kind
from tests.gateway.check import CALLERS, HOLD_SECONDS, client_of, say
from tests.gateway.processes import AWS
from tests.gateway.provider import BREAKS, CUTS

APIS = ("chat", "responses", "messages")
AZURE = {"api_version": "2025-04-01-preview"}
SONNET = "us.anthropic.claude-sonnet-4-5-20250929-v1:0"
PROVIDERS = {
    "openai": ("openai/gpt-5", {}),
    "azure": ("azure/gpt-5", AZURE),
    "claude": ("anthropic/claude-sonnet-4-5", {}),
    "gemini": ("gemini/gemini-2.5-pro", {}),
    "converse": (f"bedrock/converse/{SONNET}", AWS),
    "invoke": (f"bedrock/invoke/{SONNET}", AWS),
    "vllm": ("hosted_vllm/llama", {}),
    "openrouter": ("openrouter/llama", {}),
}
REPLAYED = {
    f"replayed-{name}": (model, more | {"fake_stream": True})
    for name, (model, more) in PROVIDERS.items()
    if name in {"openai", "claude", "gemini", "converse"}
}
OTHERS = {
    "server": ("openai/server", {"use_chat_completions_api": True}),
    "running": ("hosted_vllm/running", {}),
    "xai": ("xai/grok-4", {}),
    "groq": ("groq/openai/gpt-oss-120b", {}),
    "o4-mini": ("azure/o4-mini", AZURE),
    "o1-pro": ("openai/o1-pro", {}),
    "openai/*": ("openai/*", {}),
    "nova": ("bedrock/converse/us.amazon.nova-pro-v1:0", AWS),
    "llama": ("bedrock/converse/us.meta.llama3-3-70b-instruct-v1:0", AWS),
    "jamba": ("bedrock/converse/ai21.jamba-1-5-large-v1:0", AWS),
    "langflow": ("langflow/flow", {}),
    "guarded": ("anthropic/claude-sonnet-4-5", {"guardrails": ["tools"]}),
}
MODELS = PROVIDERS | REPLAYED | OTHERS
SIMULATED = [  # LiteLLM asks the provider for a whole answer, and makes a stream of it
    ("chat", "o4-mini", "reasoning"),  # through OpenAI's SDK
    *product(APIS, ["groq"], ["schema"]),  # through LiteLLM's own client
    *product(APIS, ["nova"], ["schema"]),  # through its client for Bedrock
    *product(APIS, ["llama"], ["tools"]),
    *product(APIS, ["jamba"], ["reasoning"]),
    *product(APIS, ["o1-pro"], ["tools", "flex"]),  # through the Responses API
    *product(APIS[1:], ["openai/unknown"], ["reasoning"]),
    *product(["chat"], REPLAYED, ["reasoning", "flex"]),  # by the seller's choice
    *product(APIS, ["openai", "claude"], ["search"]),  # for a tool that the proxy runs
    *product(APIS[:2], ["openai"], ["code"]),
    ("messages", "vllm", "advisor"),
    ("messages", "claude", "mcp"),
    *product(APIS, ["langflow"], [""]),  # with a count of its own
]
ROWS = [
    *product(APIS, PROVIDERS, ["reasoning", "tools", "schema", "flex"]),
    *product(APIS, ["server", "vllm"], ["endless", "unnamed", "beside", "flat"]),
    *product(APIS, ["vllm"], ["estimated"]),
    *product(APIS, ["running"], ["", "endless"]),
    *product(APIS, ["gemini"], ["late", "bare", "blocked", "unsafe", "url"]),
    *product(["chat"], ["azure", "xai"], ["endless", "beside"]),
    *product(APIS, ["guarded"], ["tools"]),  # the guardrail collects the stream, and simulates another
    *SIMULATED,
]
SMALL = formats.Served("", 40, 0, 9)
FUNDS = Decimal("0.003")


async def compare(check):
    """Check every row. The outage comes after the cut streams, so its holds are the last to expire."""
    proxy = await _start(check)
    client, began, cases, results = client_of(proxy), time.monotonic(), list(_cases(check.random)), []

    async def caller(pending):
        for kind, script in pending:
            results.append(await _call(check, client, kind, script, "even"))

    faulty, sound = ((case for case in cases if _fails(case[0])), (case for case in cases if not _fails(case[0])))
    await asyncio.gather(*(caller(faulty) for _ in range(CALLERS)))
    await _exhaust(check, client)
    await asyncio.gather(*(caller(sound) for _ in range(CALLERS)))
    await _recover(check, client)
    await _audit(check, results)
    proxy.stop()
    seconds = time.monotonic() - began
    say(f"compared {len(ROWS)} rows, {len(SIMULATED)} of them simulated, in {len(cases)} calls and {seconds:.0f} s")


def _fails(kind):
    """Through OpenAI's SDK, LiteLLM fails a stream without a finish reason. Otherwise it takes a last count for one."""
    return kind.fate != "ok" or (kind.stream and kind.option == "endless" and kind.model in {"server", "azure"})


def _cases(random):
    """The calls of each row, with its answer. The rows take turns in how they break."""
    for row, way in zip(ROWS, cycle([*random.sample(BREAKS, len(BREAKS)), "ended", "cut"])):
        api, model, option = row
        script, fates = script_for(random, option), [("ok", False), ("ok", True), (way, True)]
        if model == "running":  # after its finish reason, a running count cannot be told from the final one
            fates.append(("ended", True))
        elif row not in SIMULATED:
            fates.append(("short", True))
        if row in SIMULATED or option == "reasoning":
            fates += [("uncounted", False), ("uncounted", True)]
        yield from ((Kind(api, model, fate, stream, option), script) for fate, stream in fates)


def proxy_for(check, name, deployments):
    """A proxy with the guardrail and the tools that the rows use."""
    guardrail = {"guardrail": "tool_permission", "mode": "post_call", "default_action": "allow"}
    sections = {
        "model_list": deployments,
        "guardrails": [{"guardrail_name": "tools", "litellm_params": guardrail}],
        "router_settings": {"num_retries": 0, "disable_cooldowns": True},
        "litellm_settings": {
            "callbacks": ["oceanway.litellm.billing", "websearch_interception", "code_interpreter_interception"],
            "websearch_interception_params": {"enabled_providers": ["openai", "anthropic"]},
            "drop_params": True,
            "telemetry": False,
        },
    }
    return check.proxy(name, {"hold_seconds": HOLD_SECONDS, "timeout_seconds": 30}, sections=sections)


async def _start(check):
    book = {"model_info": {"oceanway_price_book": "full"}}
    deployments = [processes.deployment(check.provider, name, *rest) | book for name, rest in MODELS.items()]
    proxy = proxy_for(check, "parity", deployments)
    prices = dict(oracle.FULL.values())
    prices |= {f"{unit}__flex": Decimal(price) / 2 for unit, price in prices.items()}
    free = {"advisor_output_tokens": 0, "code_interpreter_sessions": 0}
    await asyncio.gather(proxy.start(), check.books.publish_prices("full", prices | free, per=10**6))
    for account, funds in (("even", 1000), ("overloaded", FUNDS), ("uncounted", FUNDS)):
        await check.books.create_account(account, "USD")
        await check.books.top_up(account, funds, reference=account)
    return proxy


def script_for(random, option):
    """Every answer reads and writes the cache, and reasons."""
    counts = {name: random.randint(20, 900) for name in ("fresh", "cached", "output", "written", "kept", "reasoning")}
    counts["output"] *= option != "estimated"  # the estimate exceeds the output count if all of that is reasoning
    counts["searches"] = random.randint(2, 4) * (option in {"tools", "late", "bare"})
    counts["retrieved"] = random.randint(20, 9000) * bool(counts["searches"])
    counts["fetched"] = random.randint(20, 9000) * (option == "url")
    return formats.Served("", unnamed=random.randint(20, 900) * (option == "unnamed"), option=option, **counts)


async def _call(check, client, kind, script, account):
    number = len(check.made) + 1
    check.provider.scripts[number] = script
    return number, await check.call(client, kind, account)


async def _audit(check, results):
    """A counted answer is billed exactly. Any other is listed, and only a break by the provider frees its hold."""
    runs, answers = defaultdict(list), defaultdict(set)
    for run in await check.runs(account="even"):
        runs[int(run.tags["key_alias"])].append(run)
    reviews = json.loads((await check.command("review", "--account=even", "--json"))[1])
    held = {one["id"] for one in reviews["reviews"] if Decimal(one["held"])}
    for number, status in results:
        kind, served = check.made[number][1], check.provider.served[number]
        if not served:
            check.faults.append(f"{kind}: {status}, and the provider was not asked")
            continue
        (write, is_streamed), row = check.provider.asked[number], (kind.api, kind.model, kind.option)
        if kind.fate in CUTS:
            is_kept = _may_be_complete(kind, write)
            wanted = (0, ["no_count"], is_kept) if is_streamed else (0, ["unanswered"], False)
        elif kind.fate == "uncounted" or write is formats.flow:
            wanted = 0, ["no_count"], True
        elif _fails(kind):
            wanted = 0, ["no_count"], False
        else:
            wanted = oracle.full_cost(served[0]), [], False
            answers[row].add(wanted[0])
            check.expect(f"the status of {kind}", status, 200)
        errors = [run.error for run in runs[number] if run.error]
        total, causes = sum(run.total for run in runs[number]), [one.partition(":")[0] for one in errors]
        found = total, causes, any(run.id in held for run in runs[number])
        check.expect(f"the bill, reviews and hold of {kind} as {write.__name__} {errors}", found, wanted)
        if row in SIMULATED and is_streamed:
            check.faults.append(f"{kind} is no longer simulated")
    check.expect("rows whose two answers differ", [row for row, costs in answers.items() if len(costs) > 1], [])
    check.expect("requests to other hosts or paths", check.provider.strays, [])


def _may_be_complete(kind, write):
    """Whether a cut stream looks like that of a provider that sends no count."""
    if write is formats.gemini:
        return kind.fate == "short" and kind.option in {"late", "bare"}
    return kind.fate == "short" and kind.option != "endless" and write in {formats.chat, formats.converse}


async def _exhaust(check, client):
    """Overload errors use up one account's funds, and complete answers without a count another's."""
    for account, fate in (("overloaded", "failed"), ("uncounted", "uncounted")):
        for api in APIS * 4:
            if (await _call(check, client, Kind(api, "claude", fate, stream=True), SMALL, account))[1] == 402:
                break
        else:
            check.faults.append(f"the holds of {account} do not stop its calls")


async def _recover(check, client):
    """Only the first account is served again. Its calls are still listed, and a late bill is exact."""
    deadline = time.monotonic() + HOLD_SECONDS + 40
    while (await check.books.account("overloaded")).reserved and time.monotonic() < deadline:  # noqa: ASYNC110
        await asyncio.sleep(0.5)
    kept = [run.reserved for run in await check.runs(account="uncounted", state="expired")]
    check.expect("held for answers without a count", (await check.books.account("uncounted")).reserved, sum(kept))
    refused = [kind for account, kind in check.made.values() if account == "uncounted"][-1]  # a shorter one may fit
    for account, kind, status in (("overloaded", Kind("chat", "claude", "ok"), 200), ("uncounted", refused, 402)):
        _, found = await _call(check, client, kind, SMALL, account)
        check.expect(f"a call of {account} after hold_seconds", found, status)
    listed = await check.runs(account="overloaded", state="expired")
    broken = [kind for account, kind in check.made.values() if account == "overloaded" and kind.fate == "failed"]
    check.expect("listed after the outage", len(listed), len(broken) - 1)  # the last one was refused
    usage = f"--usage=input_tokens={SMALL.fresh}", f"--usage=output_tokens={SMALL.output}"
    check.expect("a late bill", (await check.command("review", listed[0].id, "--bill", "--yes", *usage))[0], 0)
    await check.reported()
    balance = (await check.books.account("overloaded")).balance
    check.expect("the balance after the outage", balance, FUNDS - 2 * oracle.full_cost(SMALL))
