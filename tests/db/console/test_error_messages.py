"""The stored messages of failed attempts and the filter by key, in `Operator` and the CLI."""

from datetime import timedelta

import pytest

from seapost.errors import InvalidSetting
from seapost.runtime import DeliveryFilter, Operator, load_settings
from tests.kit.commands import seapost as command
from tests.kit.console import place, route

pytestmark = pytest.mark.req("REF-07")
TRACEBACK = "Traceback (most recent call last):\n  File \"shop.py\", line 3, in bill\nKeyError: 'vat'"


def stage(database, kernel):
    """Orders 0 to 7 are quarantined with seven messages, 8 without one, and 9 has failed twice."""
    route(database, "billing")
    ids = [place(database, str(key)) for key in range(10)]
    claims = {one.fence.event_id: one for one in kernel.claim("billing")}
    for event_id, message in zip(ids, [*"zzbcdef", "x" * 600, ""], strict=False):
        kernel.quarantine(claims[event_id], code="handler_rejected", message=message)
    kernel.retry(claims[ids[9]], message="not yet")
    kernel.retry(kernel.claim_one("billing"), delay=timedelta(hours=1), message="KeyError: 'vat'", traceback=TRACEBACK)
    return ids


async def test_messages_are_read_only_on_request_and_grouped(database, lean_kernel):
    """A group has its five most frequent messages, and their IDs select exactly their deliveries."""
    ids = stage(database, lean_kernel)
    settings = load_settings({"database": {"dsn": database.dsn, "role": "seapost_auditor"}}, environment={})
    async with Operator(settings=settings).session() as operator:

        async def found(**filters):
            return [one.event_id for one in (await operator.deliveries(DeliveryFilter(**filters))).items]

        listed = (await operator.deliveries(messages=True)).items
        assert [one.error_message for one in listed] == [*"zzbcdef", "x" * 500, None, "KeyError: 'vat'"]
        rejected, retrying = await operator.delivery_groups(messages=True)
        assert rejected.count == 9
        assert [(one.message, one.count) for one in rejected.messages] == [("z", 2), *((one, 1) for one in "bcde")]
        assert await found(message_id=rejected.messages[0].message_id) == ids[:2]
        assert await found(message_id=retrying.messages[0].message_id) == ids[9:]
        assert await found(key=3) == await found(key="order/3") == [ids[3]]
        assert await found(key="invoice/3") == []
        with pytest.raises(InvalidSetting, match=r"^message_id"):
            await found(message_id="z")
        [history] = (await operator.event_history(ids[9], messages=True)).deliveries
        texts = [(one.error_message, one.error_traceback) for one in history.attempts]
        assert texts == [("not yet", None), ("KeyError: 'vat'", TRACEBACK)]
        unasked = [
            await operator.deliveries(),
            await operator.delivery_groups(),
            await operator.delivery(ids[9], "billing"),
            await operator.event_history(ids[9]),
        ]
        assert "KeyError" not in repr(unasked)


def test_the_commands_show_messages(database, lean_kernel, tmp_path):
    """`show` adds the traceback, and `--groups` the ID that `--message` takes."""
    ids = stage(database, lean_kernel)

    def run(*arguments):
        return command("delivery", *arguments, "--dsn", database.dsn, folder=tmp_path)

    shown = run("show", str(ids[9]), "billing").stdout
    assert "attempt 1: not yet\n\nattempt 2: KeyError: 'vat'\n  Traceback" in shown
    [listed] = run("list", "--key", "order/2", "--json").document["deliveries"]
    assert listed["errorMessage"] == "b"
    [message] = run("list", "--groups", "--json").document["groups"][1]["messages"]
    assert f"{message['messageId']}  KeyError: 'vat'" in run("list", "--groups").stdout
    [_, row] = run("list", "--message", message["messageId"]).stdout.splitlines()
    assert (str(ids[9]) in row, row.endswith("KeyError: 'vat'")) == (True, True)
