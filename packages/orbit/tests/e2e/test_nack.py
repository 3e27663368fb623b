"""The negative acknowledgement against a real server: negotiation, fencing, backoff and budget."""

import json
from dataclasses import asdict, replace

import pytest
from websockets.sync.client import connect

from orbit.sdk import ConnectionClosed, EventConnection, Proof, frames
from packages.orbit.tests.kit.consumer_scripts import base_url
from packages.orbit.tests.kit.consuming import delivery
from packages.orbit.tests.kit.frames import assert_valid
from packages.orbit.tests.kit.invariants import assert_invariants
from packages.orbit.tests.kit.scripted_server import scripted_server
from tests.kit.eventually import eventually_async
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("orbit:LSE-31")
UNKNOWN = Proof("dlv_1", 1, "x" * 43)


@pytest.mark.req("orbit:SDK-20")
async def test_failing_events_do_not_hold_the_slots_of_healthy_ones(orbit_server, orbit_scene, flavour):
    """Five events behind 24 failing ones are acknowledged before any lease expires, at default settings."""
    subscription = orbit_scene.subscribe()
    orbit_scene.results(29)

    async def handler(event):
        if event.sequence <= 24:
            raise ValueError("cannot process")

    async with flavour.consuming(orbit_server.base_url, orbit_scene.owner.token, subscription, handler) as consuming:
        await eventually_async(lambda: consuming.consumer.stats.acked == 5, deadline_seconds=25)
    acked = orbit_scene.rows("select event_sequence from orbit.event_deliveries where state = 'ACKED' order by 1")
    assert acked == [(number,) for number in range(25, 30)]
    assert_invariants(orbit_scene.connection)


async def test_a_nack_is_fenced_and_keeps_backoff_and_budget(orbit_server, orbit_scene, flavour):
    """Only the newest proof releases, and only once; the last attempt ends in EXPIRED, and a late ACK still counts."""
    scene, stale = orbit_scene, [UNKNOWN]
    subscription = scene.subscribe(max_attempts=3)
    scene.result()
    for attempt, state in enumerate(("PENDING", "PENDING", "EXPIRED"), 1):
        async with flavour.connection(orbit_server.base_url, scene.owner.token, subscription) as connection:
            (event,) = await connection.pull(1)
            leased = delivery(scene, event.delivery_id)
            for proof in (*stale, replace(event.proof, lease_secret="x" * 43), replace(event.proof, lease_epoch=9)):
                assert await connection.nack(proof) is False
            assert delivery(scene, event.delivery_id) == leased
            assert [await connection.nack(event), await connection.nack(event)] == [True, True]
            row = delivery(scene, event.delivery_id)
            assert (row["state"], row["attempts"], row["revision"]) == (state, attempt, leased["revision"] + 1)
            if state == "PENDING":
                backoff = scene.value("select available_at - updated_at from orbit.event_deliveries")
                assert backoff.total_seconds() == 2 ** (attempt - 1)
                scene.age_backoff(event.delivery_id)
                stale.append(event.proof)
            else:
                assert not (await connection.ack(event)).duplicate
                assert await connection.nack(event) is False
    assert scene.value("select count(*) from orbit.audit_log where action = 'event.delivery.released'") == 3
    assert_invariants(scene.connection)


def test_a_nack_follows_the_published_documents(orbit_server, orbit_scene):
    """The AsyncAPI file's header negotiates it, and the frames of a refusal and of a release fit the schema."""
    channel = json.loads((ROOT / "docs/schemas/orbit.events.v1.asyncapi.json").read_bytes())["channels"]["events"]
    offer = channel["bindings"]["ws"]["headers"]["properties"]["Sec-WebSocket-Protocol"]["enum"][1]
    token, subscription = orbit_scene.owner.token, orbit_scene.subscribe()
    orbit_scene.result()
    with EventConnection.connect(orbit_server.base_url, token, subscription, capacity=1) as connection:
        (event,) = connection.pull(1)
    options = {"subprotocols": offer.split(", "), "additional_headers": {"Authorization": f"Bearer {token}"}}
    with connect(orbit_server.base_url.replace("http", "ws") + channel["address"], proxy=None, **options) as socket:
        socket.send(frames.hello("r1", subscription, 1, "new"))
        socket.recv()
        for proof, code in ((UNKNOWN, "DELIVERY_NOT_FOUND"), (event.proof, None)):
            sent = json.dumps({"type": "nack", "request_id": "r2", **asdict(proof)})
            socket.send(sent)
            answer = socket.recv(decode=True)
            assert_valid([sent, answer], "nack", "nack_result")
            assert json.loads(answer)["code"] == code


def test_a_nack_needs_negotiation_and_its_own_subscription(orbit_server, orbit_scene):
    """A valid proof releases nothing through another subscription, or on a plain orbit.events.v1 connection."""
    token, own, other = orbit_scene.owner.token, orbit_scene.subscribe(name="a"), orbit_scene.subscribe(name="b")
    orbit_scene.result()
    with EventConnection.connect(orbit_server.base_url, token, own, capacity=1) as connection:
        (event,) = connection.pull(1)
    with EventConnection.connect(orbit_server.base_url, token, other, capacity=1) as connection:
        assert connection.nack(event) is False
    options = {"subprotocols": ["orbit.events.v1"], "additional_headers": {"Authorization": f"Bearer {token}"}}
    with connect(orbit_server.base_url.replace("http", "ws") + "/v1/events/connect", proxy=None, **options) as socket:
        assert socket.subprotocol == "orbit.events.v1"
        socket.send(frames.hello("r1", own, 1, "old"))
        socket.recv()
        socket.send(frames.nack("r2", event.proof))
        assert json.loads(socket.recv())["code"] == "INVALID_MESSAGE"
    assert delivery(orbit_scene, event.delivery_id)["state"] == "LEASED"


async def test_an_older_server_gets_no_nack(flavour):
    """The first frame after a declined `nack` is the ping that follows it."""

    async def script(peer):
        await peer.greet()
        await peer.expect("ping")
        await peer.close(1001)

    async with scripted_server(script) as server, flavour.connection(base_url(server), "t", "sub_1") as connection:
        assert await connection.nack(UNKNOWN) is False
        with pytest.raises(ConnectionClosed, match="1001"):
            await connection.ping()
