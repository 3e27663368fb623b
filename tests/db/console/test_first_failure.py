"""At default settings, the console says which order failed and on which line, and one action retries it."""

import asyncio
import html
import re

import pytest

import seapost
from seapost.cli.main import run
from seapost.console import Access, create_console
from seapost.model.errors import InvalidSetting
from seapost.runtime import Operator, Worker, database_url, load_settings
from tests.kit.console import TOKEN, client, fields, links
from tests.kit.eventually import eventually_async


class Ordered(seapost.Event, type="order.placed@1", producer="shop"):
    """Its long address sorts before its ID."""

    address: str = "<b>Long</b> Street " * 30
    order_id: int
    password: str = "hunter2"


def bill(_transaction, event):
    """Order 1041 meets a bug, and the others are rejected."""
    if event.order_id == 1041:
        raise KeyError(event.address)
    raise seapost.Reject("Ada: moved at private.py:1")


BUG = f"KeyError at tests/db/console/test_first_failure.py:{bill.__code__.co_firstlineno + 3}"
REJECTION = f"Reject at tests/db/console/test_first_failure.py:{bill.__code__.co_firstlineno + 4}"


async def fail(database, **log):
    """One delivery waits for a retry and one is quarantined. Neither has a key."""
    application, inbox = seapost.Application("shop"), seapost.Inbox("billing")
    application.route(Ordered, "billing")
    database.route(application)
    inbox.consumer(Ordered)(bill)
    with database.connect() as connection:
        ids = [seapost.append(connection, Ordered(order_id=number)) for number in (1041, 1042)]
    backoff = {f"backoff_{name}_seconds": 300 for name in ("min", "base", "max")}
    settings = load_settings({"database": {"dsn": database.dsn}, "destinations": {"billing": backoff}, "log": log})

    async def settled():
        return [one.state for one in (await Operator(database.dsn).deliveries()).items] == ["retrying", "quarantined"]

    async with Worker(inbox, settings=settings):
        await eventually_async(settled)
    return [str(one) for one in ids]


def console(database, **permissions):
    """A client with these permissions."""
    settings = load_settings({"database": {"dsn": database.dsn}, "display": {"masked_fields": ["password"]}})
    return client(create_console(settings=settings, access=Access(token=TOKEN, actor="ada", **permissions)))


def row(page, event_id):
    """The text of an event's row."""
    [found] = [one for one in re.findall(r"<tr>.*?</tr>", page.text, re.DOTALL) if event_id in one]
    return html.unescape(found)


@pytest.mark.req("SEC-17", "SEC-18")
async def test_a_row_has_the_order_and_the_line(database):
    """The preview is masked and stays text, and nothing suggests an outage or shows what is unused."""
    ids, browser = await fail(database), console(database, payloads=True)
    listed, events, event = [await browser.get(path) for path in ("/deliveries", "/events", f"/events/{ids[0]}")]
    assert BUG in row(listed, ids[0])
    for page in (listed, events):
        assert [re.search(r">order_id=(\d+), address", row(page, one))[1] for one in ids] == ["1041", "1042"]
        assert 'password="***"' in row(page, ids[0])
        assert not re.search("hunter2|<b>|>Key</th>", page.text)
    assert BUG in event.text
    assert "SEAPOST_LOG_ERROR_DETAILS=true" in event.text
    assert not re.search(r">\s*(dependency_unavailable|Tenant|Revision|Causation)", listed.text + event.text)
    assert links(listed).isdisjoint({"/projections", "/archives", "/retention"})


@pytest.mark.scenario(cases=1)
@pytest.mark.req("SEC-17", "SEC-18")
@pytest.mark.parametrize("details", [False, True])
async def test_without_the_permission_only_the_line_is_shown(database, details):
    """Neither a payload, a stored message nor a reason that looks like a place."""
    ids, browser = await fail(database, error_details=details), console(database)
    paths = ("/deliveries", f"/events/{ids[0]}", f"/events/{ids[1]}", "/events")
    pages = [(await browser.get(path)).text for path in paths]
    assert [BUG in text for text in pages[:2]] == [True, True]
    assert details or REJECTION in pages[2]
    assert not re.search("order_id|Street|Ada|private|message=", "".join(pages))
    assert "--allow-payloads" in pages[0]


@pytest.mark.scenario(cases=1)
@pytest.mark.req("SEC-17", "SEC-18")
@pytest.mark.parametrize("details", [False, True])
async def test_the_diagnosis_has_the_line_and_no_message(database, details):
    """`status`, `doctor` and the overview share it."""
    await fail(database, error_details=details)
    report = "select seapost.dispatcher_report_v1('billing', 'one', 'host', 1, 1, 'running', 0, 1, '{}', null)"
    database.connect(autocommit=True).execute(report)
    found = (await Operator(database.dsn).status()).diagnoses["billing"]
    assert (found.cause, found.message.endswith(f"(last error: {BUG}).")) == ("handler-KeyError", True)
    assert BUG in (await console(database).get("/")).text


async def test_the_commands_that_delivery_show_suggests_work(database, capsys):
    """They show the order, and retry a waiting and a quarantined delivery."""

    async def command(*arguments):
        capsys.readouterr()
        assert await asyncio.to_thread(run, [*arguments, "--dsn", database.dsn]) == 0
        return capsys.readouterr().out

    for event_id, order, flags in zip(await fail(database), (1041, 1042), ([], ["--yes"]), strict=True):
        shown = await command("delivery", "show", event_id, "billing")
        payload, retry = [one.split() for one in re.findall(r"(?m)^(?:payload|retry): +seapost (.+)", shown)]
        event = await command(*payload)
        assert f'"order_id": {order}' in event
        assert "dependency_unavailable" not in event
        await command(*retry, *flags)
    operator = Operator(database.dsn)
    assert (await operator.status()).destinations[0].due == 2


def test_a_pasted_command_points_to_manage_py(tmp_path, monkeypatch):
    """Hints begin with `seapost`, which finds no database in a Django project."""
    monkeypatch.chdir(tmp_path)
    settings = load_settings(environment={})
    with pytest.raises(InvalidSetting, match=r"DATABASE_URL\.$"):
        database_url(settings=settings)
    (tmp_path / "manage.py").touch()
    with pytest.raises(InvalidSetting, match=r"python manage\.py seapost"):
        database_url(settings=settings)


@pytest.mark.scenario
@pytest.mark.req("RTY-06", "RTY-07")
async def test_one_retry_serves_waiting_and_quarantined_rows(database):
    """It asks for an approval only where one is required, and a refusal changes nothing."""
    ids, browser, operator = await fail(database), console(database, actions=True), Operator(database.dsn)
    [url] = [one for one in links(await browser.get("/destinations/billing")) if "action=retry" in one]
    connection = database.connect(autocommit=True)

    async def audited():
        return sorted(one.action for one in (await operator.audit_log()).items if one.actor == "ada")

    connection.execute("select seapost.redelivery_require_approval_v1(true, 'owner')")
    preview = await browser.get(url)
    assert 'name="authorization"' in preview.text
    assert (await browser.post("/deliveries/action", data=fields(preview))).is_client_error
    assert "destination.retry_now" not in await audited()
    connection.execute("select seapost.redelivery_require_approval_v1(false, 'owner')")
    preview = await browser.get(url)
    assert "Retry 2 deliveries" in preview.text
    assert not re.search('name="authorization"|required', preview.text)
    done = await browser.post("/deliveries/action", data=fields(preview), follow_redirects=True)
    assert "2 of 2 queued for another attempt.<" in done.text
    assert [one.due for one in (await operator.status()).destinations] == [len(ids)]
    assert {"destination.retry_now", "redelivery.start", "redelivery.finish"} <= {*await audited()}
    assert [(one.started_by, one.case_id) for one in await operator.redelivery.jobs()] == [("ada", "console retry")]
