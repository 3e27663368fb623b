"""Calls that fail before any output, on each endpoint. LiteLLM has several HTTP clients, each with its own errors."""

import socket
from itertools import product

from tests.gateway import processes
from tests.gateway.calls import Kind
from tests.gateway.check import client_of, say

MODELS = [one for one in processes.MODELS if one[0] in {"gpt", "claude", "llama", "gemini", "nova", "anthropic.claude"}]
LISTED = {"error": False, "unreachable": False, "reset": True, "garbled": True}
"""Whether the provider may have worked. A `garbled` answer has the status 200, and is not JSON."""


async def compare(check):
    """A call is released if the provider has refused it or was not reached, and is listed otherwise."""
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))  # without `listen`, it refuses connections
        proxy, start = await _start(check, f"http://127.0.0.1:{closed.getsockname()[1]}"), len(check.made)
        cases = product(("chat", "responses", "messages"), MODELS, LISTED, (False, True))
        kinds = [
            Kind(api, f"unreachable-{name}" if fate == "unreachable" else name, fate, stream)
            for api, (name, *_), fate, stream in cases
            if not (stream and fate == "garbled")
        ]
        await check.mix(client_of(proxy), kinds, is_calm=False, accounts=["unlucky"])
    await check.reported()
    runs = await check.runs(account="unlucky")
    for number in range(start + 1, len(check.made) + 1):
        kind, own = check.made[number][1], [run for run in runs if run.tags["key_alias"] == str(number)]
        found = [(run.total, (run.error or "").startswith("unanswered:")) for run in own]
        check.expect(f"the bill and review of {kind}", found, [(0, LISTED[kind.fate])])
    check.expect("held for failed calls", (await check.books.account("unlucky")).reserved, 0)
    proxy.stop()
    say(f"checked {len(kinds)} calls that failed before any output")


async def _start(check, closed_url):
    unreachable = [(f"unreachable-{name}", model, more | {"api_base": closed_url}) for name, model, more in MODELS]
    sections = {
        "model_list": [processes.deployment(check.provider, *one) for one in MODELS + unreachable],
        "guardrails": [],
        "router_settings": {"num_retries": 0, "disable_cooldowns": True},
    }
    proxy = check.proxy("failures", {"timeout_seconds": 30}, sections=sections)
    await proxy.start()
    await check.books.create_account("unlucky", "USD")
    await check.books.top_up("unlucky", 100, reference="unlucky")
    return proxy
