"""A call through the proxy reaches the console's Review, and an event of Stripe reaches Unbooked."""

import re
import time
from decimal import Decimal

import httpx

from packages.oceanway.tests.kit.consoles import confirm, submit
from packages.oceanway.tests.kit.stripe_events import checkout, signed
from tests.gateway import calls, oracle, processes
from tests.gateway.check import client_of, say
from tests.kit.html_pages import read, visible

ACCOUNT = "newcomer"


async def compare(check):
    """In the console of `oceanway up --allow-actions`."""
    proxy = check.proxy("pages", {})
    await proxy.start()
    link = re.findall(r"Console: (\S+)", check.up.log.read_text())[-1]
    base = link.partition("/login")[0]
    async with httpx.AsyncClient(base_url=base, follow_redirects=True, trust_env=False, timeout=60) as browser:
        await browser.get(link)
        await unbooked(check, browser)
        await review(check, browser, client_of(proxy))
    proxy.stop()
    say("followed a payment to Unbooked and a call to Review")


async def unbooked(check, browser):
    """The payment comes before its account, whose creation books it."""
    paid = checkout("pi_early", ACCOUNT, 1000) | {"created": int(time.time())}
    async with httpx.AsyncClient(trust_env=False, timeout=60) as stripe:
        await stripe.post(f"{check.up.url}/v1/webhooks/stripe", **signed(paid, processes.STRIPE_SECRET))
    row = re.search(
        rf"pi_early {ACCOUNT} tenant default account unknown .* 10.00 USD", await read(browser, "/unbooked")
    )
    check.expect("the payment is in Unbooked", bool(row), wanted=True)
    check.expect("its balance", (await check.books.create_account(ACCOUNT, "USD")).balance, 10)
    check.expect("it is still in Unbooked", "pi_early" in await read(browser, "/unbooked"), wanted=False)


async def review(check, browser, client):
    """The provider breaks a stream that it has begun to count. An operator first omits the input, then bills both."""
    await check.call(client, calls.Kind("messages", "claude", "cut", stream=True), ACCOUNT)
    await check.reported()
    [call] = await check.runs(account=ACCOUNT)
    listed = await browser.get("/reviews", params={"account": ACCOUNT})
    check.expect("the call is in Review", f"{call.id} no count" in visible(listed.text), wanted=True)
    partial = visible((await submit(browser, listed, "/reviews/one", usage="output_tokens=80")).text)
    check.expect(
        f"the omitted input in {partial}", bool(re.search(r"Counted, .* input_tokens \(", partial)), wanted=True
    )
    preview = await submit(browser, listed, "/reviews/one", usage="input_tokens=1200 output_tokens=80")
    prices = oracle.PRICES["claude"]
    cost = (1200 * Decimal(prices[0]) + 80 * Decimal(prices[2])) / 10**6
    for _ in range(2):
        answer = visible((await confirm(browser, preview)).text)
        check.expect(f"the answer {answer}", f"Charged {cost.normalize()} USD for {call.id}." in answer, wanted=True)
    check.expect("the balance after the bill", (await check.books.account(ACCOUNT)).available, 10 - cost)
