"""The guide's permissions suffice for a destination and isolate it from the others."""

import asyncio
import json
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace

import nats
import pytest

from seapost.model import Acknowledged
from seapost.transport.brokers.schemes import broker_of
from seapost.transport.brokers.settings import BrokerSettings
from seapost.transport.nats import channel
from tests.brokers.conformance import Stream, numbered, read, until_lag
from tests.kit.broker import APPLIED, Deployment, Recorder, server_version, servers
from tests.kit.consumer import claim
from tests.kit.eventually import eventually_async
from tests.nats.permissions import RELEASED, documented_permissions

pytestmark = pytest.mark.req("BRK-07")

BILLING, MAIL = "seapost_billing_requests", "seapost_mail_requests"


@contextmanager
def broker(folder, config="", names=("billing", "mail"), **options):
    """A server with these users and the unrestricted `admin`. Yields each one's URL."""
    users = [{"user": name, "permissions": documented_permissions(name, **options)} for name in names]
    users = [user | {"password": "secret"} for user in [*users, {"user": "admin"}]]
    authorization = json.dumps({"users": users, "timeout": 20}, indent=1)
    with servers(folder, config=f"authorization {authorization}\n{config}") as server:
        yield {user["user"]: server.url.replace("//", f"//{user['user']}:secret@") for user in users}


@asynccontextmanager
async def watching(url, subjects=()):
    """A plain client, the messages that it receives on `subjects`, and the server's errors."""
    messages, errors = [], []

    async def received(message):
        messages.append(message)

    async def failed(error):
        errors.append(str(error))

    client = await nats.connect(url, error_cb=failed, connect_timeout=20)
    try:
        for subject in subjects:
            await client.subscribe(subject, cb=received)
        await round_trip(client)
        yield client, messages, errors
    finally:
        await client.close()


async def round_trip(client):
    """Wait until the server has processed all earlier commands. The first ping can overtake buffered ones."""
    await client.flush(20)
    await client.flush(20)


def ack_version_config(version):
    """The server option for this format of ack subjects; skips the test if the server lacks it."""
    if server_version() >= (2, 14):
        return f"feature_flags {{ js_ack_fc_v2: {json.dumps(version == 2)} }}"
    if version == 2:
        pytest.skip("version 2 ack subjects need nats-server 2.14 or later")
    return ""


@pytest.mark.parametrize(("guide", "version"), [(None, 1), (None, 2), (RELEASED, 1)], ids=["v1", "v2", "released"])
async def test_another_user_receives_no_payload(tmp_path, guide, version):
    """`mail` subscribes to all that it may while `billing` provisions, delivers and acknowledges."""
    allowed = documented_permissions("mail", guide=guide)["subscribe"]
    with broker(tmp_path, ack_version_config(version), guide=guide) as urls:
        async with (
            watching(urls["mail"], allowed) as (mail, overheard, _),
            watching(urls["admin"], [">"]) as (admin, everything, _),
            Deployment(tmp_path, urls["billing"]).connected(Recorder()) as transport,
        ):
            assert await transport.deliver([claim(do="confidential")], timeout_seconds=30) == [APPLIED]
            ack = await eventually_async(lambda: next((m for m in everything if m.subject.startswith("$JS.ACK")), None))
            assert ack.subject.split(".").index(BILLING) == {1: 2, 2: 4}[version]
            await admin.publish("seapost.mail.end", b"end")
            await mail.drain()
    assert any(b"confidential" in message.data for message in everything)
    assert not any(b"confidential" in message.data for message in overheard)
    assert guide or {message.subject for message in overheard} <= {"seapost.mail.end"}
    assert "Violation" not in (tmp_path / "0.log").read_text()


async def test_subjects_of_another_destination_are_refused(tmp_path):
    """This includes subjects that have the user's own stream name in another position, and both ack formats."""
    own = [f"$JS.ACK.{MAIL}.seapost.1.1.1.1.0", f"$JS.ACK._.hash.{MAIL}.seapost.1.1.1.1.0"]
    foreign = [
        "seapost.billing.requests",
        "_INBOX.seapost.billing.replies.a",
        f"$JS.API.STREAM.UPDATE.{MAIL}",  # could add another stream as a source
        f"$JS.API.STREAM.DELETE.{MAIL}",  # would allow creating it again with one
        f"$JS.API.STREAM.MSG.GET.{BILLING}",
        f"$JS.API.CONSUMER.MSG.NEXT.{BILLING}.seapost",
        f"$JS.API.CONSUMER.DURABLE.CREATE.{BILLING}.{MAIL}",
        f"$JS.API.CONSUMER.CREATE.{BILLING}.{MAIL}.seapost.billing.requests",
        f"$JS.ACK.{BILLING}.seapost.1.1.1.1.0",  # an ack can also request the next message
        f"$JS.ACK.{BILLING}.seapost.{MAIL}.seapost.1.1.0",
        f"$JS.ACK._.hash.{BILLING}.seapost.1.1.1.1.0",
        f"$JS.ACK.{MAIL}.hash.{BILLING}.seapost.1.1.1.1.0",
    ]
    subscriptions = ["seapost.billing.>", "_INBOX.seapost.billing.>", "_INBOX.>", ">"]
    with broker(tmp_path) as urls:
        async with watching(urls["mail"], subscriptions) as (mail, _, errors):
            for subject in own + foreign:
                await mail.publish(subject)
            await round_trip(mail)
    assert [error.split('"')[1].lower() for error in errors] == [one.lower() for one in subscriptions + foreign]


async def test_cloudevents_need_no_more_permissions(tmp_path):
    """The dispatcher creates the stream and receives its acknowledgement."""
    held = claim()
    held = replace(held, member=replace(held.member, receipt_type="PublishReceipt"))
    with broker(tmp_path, kind="events") as urls:
        async with Deployment(tmp_path, urls["billing"]).transport(nats_mode="cloudevents") as transport:
            (outcome,) = await transport.deliver([held], timeout_seconds=30)
    assert isinstance(outcome, Acknowledged)


@pytest.mark.parametrize("version", [1, 2], ids=["v1", "v2"])
async def test_stream_subscribers_only_read_for_themselves(tmp_path, version):
    """The guide's permissions suffice for both sides, and a subscriber can neither publish nor act for another."""
    name = "seapost_orders_stream"
    own = [f"$JS.ACK.{name}.mail.1.1.1.1.0", f"$JS.ACK._.hash.{name}.mail.1.1.1.1.0"]
    foreign = [
        *(subject.replace("mail", "billing") for subject in own),
        *(f"$JS.API.CONSUMER.{verb}.{name}.billing" for verb in ("MSG.NEXT", "DELETE", "DURABLE.CREATE")),
        *(f"$JS.API.STREAM.{verb}.{name}" for verb in ("CREATE", "PURGE", "DELETE")),
        "seapost.orders.stream",
    ]
    with broker(tmp_path, ack_version_config(version), names=("orders", "billing", "mail"), kind="stream") as urls:
        async with Stream(lambda _, user="orders": broker_of("orders", urls[user], BrokerSettings())) as stream:
            subscription = await stream.subscribe("billing", user="billing")
            await stream.publish(numbered(range(3)))
            await read(subscription, range(3))
            await until_lag(subscription, 0)
        assert "Violation" not in (tmp_path / "0.log").read_text()
        async with watching(urls["mail"]) as (mail, _, errors):
            for subject in own + foreign:
                await mail.publish(subject)
            await round_trip(mail)
    assert [error.split('"')[1].lower() for error in errors] == [subject.lower() for subject in foreign]


@pytest.mark.parametrize("guide", [None, RELEASED], ids=["current", "released"])
async def test_probes_are_answered(tmp_path, monkeypatch, guide):
    """Release 0.2.0 answers a probe only under `_INBOX`, and sends its own with the client's default prefix."""
    monkeypatch.setattr(channel, "PROBE_SECONDS", 0.1)
    released = asyncio.Event()

    async def slow(_request):
        await released.wait()
        return [APPLIED]

    with broker(tmp_path, guide=guide) as urls:
        async with (
            watching(urls["admin"], ["seapost.billing.consumers.>", "_INBOX.>"]) as (admin, seen, _),
            Deployment(tmp_path, urls["billing"]).connected(slow) as transport,
        ):
            call = asyncio.create_task(transport.deliver([claim()], timeout_seconds=60))
            answer = await eventually_async(lambda: next((one for one in seen if one.data == b"open"), None))
            probe = await eventually_async(lambda: next((one for one in seen if one.reply == answer.subject), None))
            if guide:
                assert (await admin.request(probe.subject, timeout=20)).data == b"open"
            released.set()
            assert await call == [APPLIED]
