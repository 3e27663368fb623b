"""The servers, calls and audit that the steps of the check share."""

import asyncio
import json
import random
import subprocess
import sys
import time
from pathlib import Path

import openai

from oceanway.client import AsyncClient
from tests.gateway import calls, oracle, processes
from tests.gateway.provider import Provider

HOLD_SECONDS = 20
CALLERS = 6


def say(text):
    """Report progress."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def client_of(proxy):
    """OpenAI's client, without retries of its own."""
    return openai.AsyncOpenAI(base_url=f"{proxy.url}/v1", api_key=processes.MASTER_KEY, max_retries=0, timeout=60)


class Check:
    """One run of the check."""

    def __init__(self, directory, seed):
        self.directory, self.random, self.provider = directory, random.Random(seed), Provider(seed)
        self.up, self.proxies = processes.oceanway(directory), []
        self.made, self.in_flight, self.excused, self.faults = {}, set(), set(), []
        self.funds, self.paid = {}, {}

    def expect(self, what, found, wanted):
        """Note a difference."""
        if found != wanted:
            self.faults.append(f"{what}: {found!r}, expected {wanted!r}")

    def proxy(self, name, settings, **options):
        """A proxy that is stopped at the end."""
        self.proxies.append(processes.proxy(self.directory, name, self.provider, settings, **options))
        return self.proxies[-1]

    async def command(self, *arguments):
        """Run an `oceanway` command, and return its exit code and output."""
        program = Path(sys.executable).with_name("oceanway")
        process = await asyncio.create_subprocess_exec(program, *arguments, cwd=self.directory, stdout=subprocess.PIPE)
        output, _ = await process.communicate()
        return process.returncode, output.decode()

    async def set_up(self):
        """Start OceanWay, with prices and empty accounts."""
        await asyncio.gather(self.provider.start(), self.up.start())
        saved = json.loads((self.directory / ".oceanway/client.json").read_text())
        self.books = AsyncClient(saved["url"], saved["key"])
        for name, prices in oracle.PRICES.items():
            units = dict(zip(("input_tokens", "cached_input_tokens", "output_tokens"), prices, strict=False))
            await self.books.publish_prices(name, units, per=10**6)
        for account in ("acme", "globex", "bystander", "empty", "direct", "capped", "thin", "patient"):
            await self.books.create_account(account, "USD")

    async def call(self, client, kind, account="acme"):
        """Make one numbered call, and return its status."""
        number = len(self.made) + 1
        self.made[number] = account, kind
        if kind.fate in calls.REVIEWED:
            self.excused.add(number)
        self.in_flight.add(number)
        try:
            return await calls.make(client, f"sk-{account}-{number}", number, kind, self.provider.heard[number])
        finally:
            self.in_flight.remove(number)

    async def mix(self, client, kinds, *, is_calm, accounts=("acme", "globex")):
        """Make the calls with several callers."""
        pending = iter(kinds)

        async def caller():
            for kind in pending:
                status = await self.call(client, kind, self.random.choice(accounts))
                if is_calm and kind.fate not in {"error", "cut", "slow", "uncounted"}:
                    self.expect(kind, status, 200)

        await asyncio.gather(*(caller() for _ in range(CALLERS)))

    async def reported(self):
        """Wait until nothing is open or spooled."""
        spool, deadline = self.directory / ".oceanway/litellm", time.monotonic() + HOLD_SECONDS + 40
        while (await self.books.list_runs(state="open")).runs or any(spool.glob("*.json")):
            if time.monotonic() > deadline:
                self.faults.append("calls are still open or spooled")
                break
            await asyncio.sleep(0.5)

    async def audit(self):
        """Compare the books with what the provider served."""
        await self.reported()
        runs = [run for run in await self.runs() if run.account != "direct"]
        listed = {run.id for run in await self.runs(state="expired")}
        self.faults += oracle.compare(self.made, self.provider.served, runs, listed, self.excused)
        self.faults += oracle.overdrafts(self.made, self.provider.served, runs, self.funds, CALLERS)
        await self.audit_cash()
        self.expect("requests to other hosts or paths", self.provider.strays, [])
        billed = [run for run in runs if run.total]
        served = sum(len(self.provider.served.get(number, ())) for number in self.made)
        say(f"{len(self.made)} calls, {served} answers served, {len(billed)} billed, {len(listed)} listed for review")
        return billed

    async def audit_cash(self):
        """Compare what can be refunded with what was paid."""
        refundable = {name: (await self.books.account(name)).refundable for name in self.paid}
        self.faults += oracle.unpaid_cash(self.paid, refundable)

    async def runs(self, **filters):
        """Every page."""
        pages = [await self.books.list_runs(limit=1000, **filters)]
        while pages[-1].next:
            pages.append(await self.books.list_runs(limit=1000, after=pages[-1].next, **filters))
        return [run for page in pages for run in page.runs]
