"""What the NATS transport and the scheme registry decide without a server."""

import random
from dataclasses import replace

import pytest

import seapost
from seapost.contracts.receipt_registry import DEFAULT_RECEIPTS
from seapost.contracts.verification import verify_acknowledgement
from seapost.dispatcher import DestinationSettings, policy
from seapost.model.errors import ContractError, InvalidSetting, InvalidToken
from seapost.runtime import register_transport
from seapost.runtime.workers import transports
from seapost.runtime.workers.assembly import opened_destinations
from seapost.testing import FakeConsumer
from seapost.transport import published
from seapost.transport.nats.address import Address
from seapost.transport.nats.channel import Channel
from seapost.transport.nats.connection import HEADER_BYTES_MAX, Connection
from seapost.transport.nats.messages import TOKEN_HEADER, Keys, MessageKind, NatsMessage
from seapost.transport.nats.settings import NatsSettings
from tests.kit.broker import Deployment
from tests.kit.consumer import claim, request_of

URL = "nats://broker.invalid"


@pytest.fixture
def deployment(tmp_path):
    """Give keys and settings; nothing connects."""
    return Deployment(tmp_path, URL)


@pytest.mark.req("BRK-02")
def test_signature_binds_body_subject_destination_and_side(deployment):
    """A message verifies only as it was signed, and a dispatcher's own message never counts as a consumer's."""
    endpoint = deployment.endpoint("east", consumer_key_files=[])
    ours, theirs = Keys("billing", *endpoint.dispatcher_keys()), Keys("billing", *endpoint.consumer_keys())
    stranger = Keys("billing", *deployment.endpoint("stranger").consumer_keys())
    message = NatsMessage(MessageKind.RESULTS, "to", "from", b"body", 5, 6, 7)
    signed = theirs.sign(message)
    assert ours.verify("to", b"body", signed) == message
    wrong = [keys.sign(message) for keys in (ours, stranger, replace(theirs, destination="search"))]
    wrong += [None, {TOKEN_HEADER: "a.b.c"}, {TOKEN_HEADER: "\udcff"}]
    for arguments in [("to", b"other", signed), ("other", b"body", signed), *(("to", b"body", one) for one in wrong)]:
        with pytest.raises(InvalidToken):
            ours.verify(*arguments)


@pytest.mark.req("BRK-07")
def test_longest_names_fit_the_reserved_header(deployment):
    """The server would disconnect a client whose headers push a message over `max_payload`."""
    keys = Keys("d" * 100, *deployment.endpoint("east").dispatcher_keys())
    keys.signer.issuer, keys.signer.workload = "i" * 200, "w" * 100
    assert (
        len(str(keys.sign(NatsMessage(MessageKind.WITHDRAWN, "s" * 210, "s" * 210, b"", *[2**30] * 3))))
        < HEADER_BYTES_MAX
    )


@pytest.mark.req("BRK-05")
async def test_channel_joins_only_consecutive_parts_of_its_peer():
    """Repeated parts, parts after a gap and another consumer's messages are ignored."""
    channel = Channel("to")
    channel.peer.set_result("peer")
    first, second, third = NatsMessage(MessageKind.RESULTS, "to", "peer", b"abcde").parts(2)
    for part in (NatsMessage(MessageKind.WITHDRAWN, "to", "other"), first, first, third, second):
        channel.add(part)
    assert not channel.answer.done()
    channel.add(third)
    assert channel.answer.result().body == b"abcde"


@pytest.mark.req("BRK-04")
async def test_outage_uses_up_no_attempt():
    """Even with `max_attempts = 1` the delivery is retried, and the circuit breaker sees the failure."""
    outcome = Connection(Address.of("billing", URL, NatsSettings())).unpublished(None)
    decision = policy.decide(
        DestinationSettings(name="billing", max_attempts=1).resolved(), claim(), outcome, random.Random(1)
    )
    assert isinstance(decision, policy.RetryDecision)
    assert decision.reference.startswith("broker_unavailable-")
    assert policy.is_consumer_failure(outcome)


@pytest.mark.req("BRK-06")
async def test_publish_receipt_completes_only_its_own_routes():
    """A broker's acknowledgement never stands in for a consumer's receipt."""
    held = claim()
    weak = replace(held, member=replace(held.member, receipt_type="PublishReceipt"))
    for outcome in (
        published(held, "1"),
        *await FakeConsumer("billing", publish_only=True).receive(request_of([held])),
    ):
        assert verify_acknowledgement(DEFAULT_RECEIPTS, weak, outcome).receipt_type == "PublishReceipt"
        with pytest.raises(ContractError):
            verify_acknowledgement(DEFAULT_RECEIPTS, held, outcome)
    with pytest.raises(ContractError, match="publish_only"):
        seapost.Destination("feed", publish_only=True, webhook=True)


@pytest.mark.req("BRK-07")
def test_bad_settings_name_the_field_and_quote_no_secret(deployment, tmp_path):
    """Each is refused before anything connects."""
    (junk := tmp_path / "junk").write_text("hunter2")
    (seed := tmp_path / "seed").write_text("SU" + "A" * 56)
    urls = ["nats://", "nats://a:hunter2", "nats://a:hunter2,x@h", f"{URL}/hunter2", f"{URL},", "nats://[", "hunter2:1"]
    cases = [{"url": url} for url in urls] + [
        {"url": "nats://hunter2@broker.invalid", "nats_token": "other"},
        {"nats_user": "hunter2"},
        {"nats_token": "hunter2", "url": "https://receiver.invalid"},
        {"webhook_secrets": ["hunter2"]},
        {"nats_prefix": "a.>"},
        {"nats_replicas": 0},
        {"ca_file": junk},
        {"nats_certificate_file": junk},
        {"consumer_key_files": [junk]},
        *({"nats_credentials_file": path} for path in (junk, seed, tmp_path, tmp_path / "hunter2")),
    ]
    for changes in cases:
        with pytest.raises(InvalidSetting, match=f"destinations.billing.{next(iter(changes))}") as refusal:
            deployment.transport(**changes)
        assert "hunter2" not in str(refusal.value)


@pytest.mark.req("BRK-08")
async def test_installed_package_adds_a_scheme(deployment, tmp_path, monkeypatch):
    """The dispatcher finds a scheme through its entry point and closes its transport. A taken scheme is refused."""
    monkeypatch.setattr(transports, "_registered", dict(transports._registered))
    (info := tmp_path / "pigeon-1.dist-info").mkdir()
    (info / "METADATA").write_text("Name: pigeon\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[seapost.transports]\npigeon = pigeon_post\n")
    (tmp_path / "pigeon_post.py").write_text(
        "from unittest.mock import AsyncMock\nfrom seapost.runtime import register_transport\n"
        "register_transport('pigeon', lambda endpoint: AsyncMock(url=endpoint.url))\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    settings = deployment.settings("east", url="pigeon://loft")
    async with opened_destinations(settings, settings.destinations, []) as (destination,):
        assert destination.transport.url == "pigeon://loft"
    destination.transport.aclose.assert_awaited_once()
    for scheme in ("pigeon", "nats", "https", "amqp://"):
        with pytest.raises(InvalidSetting, match="scheme"):
            register_transport(scheme, print)
