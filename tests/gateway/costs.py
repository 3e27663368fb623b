"""At imported prices, a whole answer's bill is LiteLLM's own cost, unless the provider's price page says otherwise."""

import asyncio
import json
import re
from collections import Counter, defaultdict
from decimal import Decimal
from importlib.metadata import distribution
from itertools import product

import httpx

from tests.gateway import parity, processes
from tests.gateway.calls import Kind
from tests.gateway.check import CALLERS, client_of, say

FILE = distribution("litellm").locate_file("litellm/model_prices_and_context_window_backup.json")
ENTRIES = json.loads(FILE.read_text(), parse_float=Decimal)


def _newest(pattern):
    """The model in the file with the highest version."""
    names = (name for name in ENTRIES if re.fullmatch(pattern, name))
    return max(names, key=lambda name: ([int(one) for one in re.findall(r"\d+", name)], name))


GPT, SONNET = _newest(r"gpt-[\d.]+-sol"), _newest(r"claude-sonnet-\d(-\d)?")
QWEN = "qwen.qwen3-coder-next"
NEWEST = {
    "newest-gpt": (f"openai/{GPT}", {}),
    "newest-responses": (f"openai/responses/{GPT}", {}),
    "newest-azure": (_newest(r"azure/gpt-[\d.]+-sol"), parity.AZURE),
    "newest-claude": (f"anthropic/{SONNET}", {}),
    SONNET: (f"bedrock/converse/us.anthropic.{SONNET}", processes.AWS),  # the public name has a cheaper book
    "newest-invoke": (f"bedrock/invoke/us.anthropic.{SONNET}", processes.AWS),
    "newest-gemini": (_newest(r"gemini/gemini-[\d.]+-flash"), {}),
    "london": (f"bedrock/{QWEN}", processes.AWS | {"aws_region_name": "eu-west-2"}),
}
UNLISTED = {"vllm", "running", "openrouter", "langflow", "openai/*"}  # the file has no prices for them
MODELS = {name: one for name, one in parity.MODELS.items() if name not in UNLISTED} | {
    "server": ("openai/gpt-5", {"use_chat_completions_api": True}),
    "xai": ("xai/grok-4.3", {}),
    "moonshot": ("moonshot/kimi-k2.6", {}),
    "gemini-3": ("gemini/gemini-3.1-pro-preview", {}),  # pays for each search, not for each prompt
    **NEWEST,
}
ROWS = [
    *(row for row in parity.ROWS if row[1] in MODELS and row[2] != "code"),  # refused: a session has no imported price
    *product(parity.APIS, ["gemini-3"], ["tools", "url", "flex"]),
    ("chat", "moonshot", "flat"),
    *product(parity.APIS, NEWEST, [""]),
    *product(parity.APIS[:2], ["newest-gpt"], ["fast"]),
]


def _justified(kind, served, entry):
    """What the provider charges beyond LiteLLM's cost, at the prices of the file's entry."""
    fresh, output = entry["input_cost_per_token"], entry["output_cost_per_token"]
    discount = served.cached * (fresh - entry.get("cache_read_input_token_cost", fresh))
    match kind:
        case Kind(model="server" | "azure", option="beside"):
            # Under another provider's name, LiteLLM prices the larger of xAI's two output counts. xAI charges for both.
            # https://docs.x.ai/developers/pricing
            return min(served.output, served.reasoning) * output
        case Kind(option="flat"):
            # LiteLLM misses a top-level `cached_tokens`. Moonshot has a lower price for cache hits.
            # https://platform.kimi.ai/docs/pricing/chat
            return -discount
        case _ if "cache_creation_input_token_cost" not in entry:
            # For a model without a price for cache writes, LiteLLM assumes twice the input price for those of an hour.
            return -served.kept * fresh
    return 0


def _is_unpriced(served, entry):
    """Whether the entry lacks a price. LiteLLM then takes 0 or the standard price, and OceanWay lists the call."""
    lacks_tier = served.option == "flex" and "input_cost_per_token_flex" not in entry
    return lacks_tier or served.unnamed or (served.searches and "search_context_cost_per_query" not in entry)


async def compare(check):
    """Ask for each row's whole answer, and read LiteLLM's cost from its header."""
    books = {name: model if model in ENTRIES else model.rpartition("/")[2] for name, (model, _) in MODELS.items()}
    books["london"] = f"bedrock/eu-west-2/{QWEN}"
    proxy, pending, costs = await _start(check, books), iter(ROWS), {}

    async def note(answer):
        number = int(answer.request.headers["authorization"].rpartition("-")[2])
        costs[number] = answer.headers.get("x-litellm-response-cost")

    async def caller(client):
        for api, model, option in pending:
            kind, script = Kind(api, model, "ok", option=option), parity.script_for(check.random, option)
            check.provider.scripts[len(check.made) + 1] = script
            check.expect(f"the status of {kind}", await check.call(client, kind, "imported"), 200)

    async with httpx.AsyncClient(trust_env=False, event_hooks={"response": [note]}) as http:
        await asyncio.gather(*(caller(client_of(proxy).with_options(http_client=http)) for _ in range(CALLERS)))
    await check.reported()
    proxy.stop()
    await _audit(check, costs, {name: ENTRIES[book] for name, book in books.items()})


async def _start(check, books):
    """No deployment names its book, and the import also has those of other regions."""
    code, _ = await check.command(
        "prices", "import", FILE, *(f"--model={one}" for one in (*books.values(), f"*{QWEN}"))
    )
    check.expect("the import of LiteLLM's prices", code, 0)
    deployments = [processes.deployment(check.provider, name, *rest) for name, rest in MODELS.items()]
    proxy = parity.proxy_for(check, "costs", deployments)
    await check.books.create_account("imported", "USD")
    await asyncio.gather(proxy.start(), check.books.top_up("imported", 1000, reference="imported"))
    return proxy


async def _audit(check, costs, entries):
    runs, results = defaultdict(list), Counter()
    for run in await check.runs(account="imported"):
        runs[int(run.tags["key_alias"])].append(run)
    for number, cost in costs.items():
        kind, served = check.made[number][1], check.provider.served[number]
        if not cost or len(served) != 1:
            check.faults.append(f"{kind}: LiteLLM's cost is {cost}, for {len(served)} answers")
            continue
        if _is_unpriced(served[0], entries[kind.model]):
            result, wanted = "listed as unpriced", (0, ["unpriced"])
        else:
            difference = _justified(kind, served[0], entries[kind.model])
            result = "justified differences" if difference else "equal"
            wanted = round(Decimal(cost) + difference, 12), []  # LiteLLM computes in floats
        found = sum(run.total for run in runs[number]), [run.error.split(":")[0] for run in runs[number] if run.error]
        check.expect(f"the bill and reviews of {kind} for {served[0]}, which LiteLLM prices at {cost}", found, wanted)
        results[result if found == wanted else "wrong"] += 1
    check.expect("requests to other hosts or paths", check.provider.strays, [])
    totals = ", ".join(f"{count} {result}" for result, count in results.most_common())
    say(f"compared {results.total()} whole answers with LiteLLM's costs: {totals}")
