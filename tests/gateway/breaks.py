"""Breaks a stream of each provider on each endpoint, in each way."""

from itertools import product

from tests.gateway import oracle
from tests.gateway.calls import BROKEN, Kind
from tests.gateway.check import say
from tests.gateway.provider import BREAKS

MODELS = ("gpt", "azure", "claude", "llama", "running", "openrouter", "gemini", "nova", "anthropic.claude")


async def every_provider(check, client):
    """A whole stream is billed exactly. A broken one is not billed, and keeps its hold."""
    start, cases = len(check.made), product(("chat", "responses", "messages"), MODELS, ("ok", *BREAKS))
    cases = [*cases, *product(["chat"], ("gpt", "gemini"), ["recanted"])]
    await check.mix(client, [Kind(*case, stream=True) for case in cases], is_calm=False)
    await check.reported()
    runs = await check.runs()
    for number in range(start + 1, len(check.made) + 1):
        kind, served = check.made[number][1], check.provider.served[number]
        own = [run for run in runs if run.tags["key_alias"] == str(number)]
        wanted = [(oracle.cost(one), "") for one in served]  # the provider answers a retry in full
        if kind.fate in BROKEN:
            wanted[:1] = [(0, "no_count")]
        check.expect(kind, sorted((run.total, (run.error or "").partition(":")[0]) for run in own), sorted(wanted))
        if kind[1:3] == ("gpt", "recanted"):
            _, preview = await check.command("review", own[0].id, "--bill", "--dry-run")
            check.expect("the kept count", preview.split()[2:3], [f"{oracle.cost(served[0]).normalize():f}"])
    say(f"checked {len(check.made) - start} whole and broken streams of {len(MODELS)} deployments")
