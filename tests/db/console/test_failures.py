"""The console says why a delivery failed, to those who may read payloads, and acts on it from there."""

import html

import pytest

import seapost
from seapost.console import Access, create_console
from seapost.runtime import Operator, Selection
from seapost.testing import run_until_idle_async
from tests.kit.console import TOKEN, OrderPlaced, client, fields, links, place, route

ADDRESS, COUNTRY = "no <b>billing</b> address", "unknown country"


def console(database, **permissions):
    """A client with these permissions."""
    return client(create_console(database.dsn, access=Access(token=TOKEN, **permissions)))


async def fail(database):
    """Quarantine four orders, keyed 0 to 3, for two reasons, and return their IDs."""
    inbox = seapost.Inbox("billing")

    @inbox.consumer(OrderPlaced)
    def bill(_transaction, event):
        raise seapost.Reject(event.note)

    route(database, "billing")
    ids = [place(database, str(key), note=note) for key, note in enumerate((ADDRESS, COUNTRY, ADDRESS, ADDRESS))]
    await run_until_idle_async(database, inbox)
    return [str(one) for one in ids]


@pytest.mark.scenario
@pytest.mark.req("SEC-18", "RTY-06")
async def test_messages_group_and_select_deliveries_only_with_the_permission(database):
    """An action on a group covers that message and key only."""
    ids, browser, without = await fail(database), console(database, payloads=True, actions=True), console(database)
    listed = await browser.get("/deliveries")
    groups = {url: (await browser.get(url)) for url in links(listed) if "message=" in url}
    shown = {tuple(one for one in ids if one in page.text): url for url, page in groups.items()}
    assert shown.keys() == {(ids[0], ids[2], ids[3]), (ids[1],)}
    url = shown[ids[0], ids[2], ids[3]]
    for key, expected in (("", [ids[0], ids[2], ids[3]]), ("order/2", [ids[2]])):
        form = fields(await browser.get(f"{url}&key={key}"))
        query = {name: form[name] for name in ("target", "message")} | {"key": key, "action": "retry"}
        assert fields(await browser.get("/deliveries/preview", params=query))["events"].split() == expected
    event = (await browser.get(f"/events/{ids[0]}")).text
    assert event.index(html.escape(ADDRESS)) < event.index("Correlation")
    assert ADDRESS not in listed.text + event
    assert (await without.get(url)).status_code == 403
    for path in ("/deliveries", f"/events/{ids[1]}"):
        page = (await without.get(path)).text
        assert (COUNTRY in page, "need the payloads permission" in page, 'name="action"' in page) == (
            False,
            True,
            False,
        )


@pytest.mark.req("RTY-06", "RTY-07")
async def test_the_event_page_acts_on_its_delivery_and_the_audit_log_links_the_destination(database):
    """It offers the actions that fit the state, and the user returns to it."""
    ids, browser, operator = await fail(database), console(database, actions=True), Operator(database.dsn)
    page = await browser.get(f"/events/{ids[2]}")
    assert [verb in page.text for verb in ("Retry…", "Redeliver", "Retire…")] == [True, False, True]
    query = {name: fields(page)[name] for name in ("destination", "event", "back")} | {"action": "retry"}
    form = fields(await browser.get("/deliveries/preview", params=query)) | {"case": "C-1"}
    done = await browser.post("/deliveries/action", data=form, follow_redirects=True)
    assert (form["events"], done.url.path) == (ids[2], f"/events/{ids[2]}")
    assert "1 of 1 queued" in done.text
    await operator.redelivery.run(await operator.redelivery.preview("redeliver", Selection()), key="all", case="C-2")
    jobs = [
        one for one in (await operator.audit_log()).items if one.action in ("redelivery.start", "redelivery.finish")
    ]
    assert [one.destination for one in jobs] == [None, None, "billing", "billing"]
    assert "/destinations/billing" in links(await browser.get("/audit"))
