"""Through each framework, the bills and reviews of a real OceanWay cover every served response exactly once.

The oracle is the provider's log. A line belongs to the innermost `meter` block that was open when it was written.
That call costs the sum of its lines, or costs nothing and is in review. Each story says which, so that refusing
everything does not pass.
"""

import asyncio
import os
import random
import sys
from contextlib import ExitStack, asynccontextmanager
from decimal import Decimal
from http.server import ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from unittest.mock import patch

import agents
import httpx2

from oceanway.client import AsyncClient
from tests.providers import server
from tests.providers.logged import LOG, PRICES, RANDOM, SCRIPT, LoggingProvider
from tests.providers.stories import langchain, openai_agents, pydantic_ai


class Seller:
    """Meters the calls of one story, on an account of its own."""

    def __init__(self, client, account):
        self.account, self.served, self.error, self._client = account, {}, None, client

    @asynccontextmanager
    async def meter(self, account, model, **terms):
        """As the client's, and takes the block's lines from the log."""
        async with self._client.meter(account, model, **terms) as call:
            first, self.served[call.id] = len(LOG), []
            try:
                yield call
            finally:
                self.served[call.id] = LOG[first:]
                del LOG[first:]

    async def bill(self, run, *script, model="large", part=lambda result: result):
        """Report a part of what `run` returns for these answers. Return all of it, even after a refusal."""
        SCRIPT.extend(script)
        result = None
        try:
            async with self.meter(self.account, model, reserve="1") as call:
                result = await run()
                await call.report(part(result))
        except Exception as error:  # noqa: BLE001 - the books show whether it was handled
            self.error = error
        return result


async def _faults(story, client, reviews):
    seller = Seller(client, f"{story.__module__.rpartition('.')[2]}.{story.__name__}")
    await client.create_account(seller.account)
    await client.top_up(seller.account, 100, reference=seller.account)
    expected = await story(seller)
    listed, found, right_total = reviews(), [], 0
    for name, lines in seller.served.items():
        right = 0 if name in listed else Decimal(sum(one.cost for one in lines)) / 10**6
        if (total := (await client.run(name)).total or 0) != right:
            yield f"a call costs {total} instead of {right}"
        found.append(listed.get(name, "billed" if lines else "free"))
        right_total += right
    if found != expected.split():
        yield f"the calls are {found} instead of {expected.split()}; last error: {seller.error!r}"
    if (charged := (await client.account(seller.account)).charged) != right_total:
        yield f"the account is charged {charged} instead of {right_total}"
    if LOG or SCRIPT:
        yield f"{len(LOG)} responses are in no call, and {len(SCRIPT)} were not asked for"
    LOG.clear()
    SCRIPT.clear()


async def _run(stories, url, key):
    def reviews():
        listed = httpx2.get(f"{url}/v1/reviews?limit=1000", headers={"authorization": f"Bearer {key}"}, trust_env=False)
        return {one["id"]: one["cause"] for one in listed.json()}

    async with AsyncClient(url, key) as client:
        for model, prices in PRICES.items():
            await client.publish_prices(model, prices, per=10**6)
        return [
            f"{story.__module__}.{story.__name__}: {fault}"
            for story in stories
            async for fault in _faults(story, client, reviews)
        ]


def check():
    """Yield a description of each wrong result."""
    seed = int(os.environ.get("SEAPOST_SEED") or random.randrange(10**6))
    RANDOM.seed(seed)
    agents.set_tracing_disabled(True)
    stories = [*pydantic_ai.STORIES, *openai_agents.STORIES, *langchain.STORIES]
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        provider = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), LoggingProvider))
        Thread(target=provider.serve_forever, daemon=True).start()
        stack.callback(provider.shutdown)
        local = {"OPENAI_BASE_URL": f"http://127.0.0.1:{provider.server_port}", "OPENAI_API_KEY": "local"}
        stack.enter_context(patch.dict(os.environ, local | {"LANGSMITH_TRACING": "false"}))
        server.start(folder, stack)
        yield from asyncio.run(_run(stories, **server.credentials(folder)))
    sys.stdout.write(f"Exactly once: {len(stories)} stories, SEAPOST_SEED={seed}\n")
