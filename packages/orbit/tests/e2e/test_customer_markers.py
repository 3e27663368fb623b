"""A customer calls every route, and finds only the texts that are meant for it."""

import json
import re
from itertools import product
from types import SimpleNamespace

import httpx
import pytest
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

from orbit.cli import main
from orbit.server.http.operations import OPERATIONS
from packages.orbit.tests.kit.callers import Caller
from packages.orbit.tests.kit.customers import new_customer
from packages.orbit.tests.kit.scene import QUEUE

pytestmark = pytest.mark.req("orbit:AUT-15", "orbit:AUT-19")

MEANT = {"own-input", "own-result", "own-progress", "own-failure", "own-operator-result"}
"""Its input, what its worker reports as progress or as a result, and the result of a resolution."""
SECRET = "s" * 42 + "A"


def marker(name):
    """A text that is valid as a name, a reason and a key."""
    return f"MARK.{name}.END"


def as_json(name):
    """A marker as an input or a result."""
    return json.dumps(marker(name))


def plant(scene, operator, http, credential, who):
    """Give a customer tasks and subscriptions, and write a marker into every text of theirs. Returns their IDs."""
    customer, seller = Caller(http, credential.token), Caller(http, scene.owner.token)

    def started():
        scene.submit(as_json(f"{who}-input"), credential=credential, key=marker(scene.key()))
        return scene.claim(worker=marker("worker-id"))[0]

    def in_review():
        scene.confirm(attempt := started(), as_json(f"{who}-failure"), outcome="failed", effect="unknown")
        return attempt.task_id

    succeeded = started()
    scene.confirm(succeeded, as_json(f"{who}-result"))
    resolved, cancelled, rerun, reviewed, reviewed_too = in_review(), started(), in_review(), in_review(), in_review()
    result = as_json(f"{who}-operator-result")
    operator("tasks", "resolve", resolved, "--outcome", "failed", "--result", result, reason="resolution")
    operator("tasks", "cancel", cancelled.task_id, reason="cancellation")
    operator("tasks", "rerun", rerun, reason="rerun")
    retried = scene.claim(worker=marker("worker-id"))[0]
    scene.confirm(retried, as_json("retried-failure"), outcome="failed", retryable=True)
    scene.age_task(rerun)
    running = scene.claim(worker=marker("worker-id"))[0]
    beat = {"lease_secret": running.secret, "progress": marker(f"{who}-progress")}
    assert seller.post(f"/v1/worker/attempts/{running.attempt_id}/heartbeat", beat).is_success
    withdrawn = scene.submit(credential=credential)
    assert customer.post(f"/v1/tasks/{withdrawn}/cancel", {"reason": marker(f"{who}-reason")}).is_success

    def subscribe(name, **options):
        return scene.subscribe(name if who == "own" else marker(name), credential=credential, **options)

    active, paused, closed = (subscribe(name) for name in ("active", "paused", "closed"))
    exhausted = subscribe("exhausted", max_attempts=1, max_pending=2)
    pause = {"expected_revision": 1, "reason": marker(f"{who}-pause")}
    assert customer.post(f"/v1/event-subscriptions/{paused}/pause", pause).is_success
    operator("subscriptions", "close", closed, "--discard", reason="closing")
    heir = scene.issue(marker("credential"), application=marker(who), reach="own")
    for owner in (heir, credential):
        operator("subscriptions", "rebind", active, "--credential", owner.credential_id, reason="rebinding")
    deliveries = [one.delivery_id for one in scene.lease(exhausted, credential=credential).leases]
    for delivery in deliveries:
        scene.age_lease(delivery)
    scene.lease(exhausted, credential=credential)
    scene.run("select orbit.admin_retry_deliveries_v1(%s, %s, %s, 1)", exhausted, deliveries[0], marker("retry"))
    tasks = [succeeded.task_id, resolved, cancelled.task_id, rerun, reviewed, withdrawn]
    return SimpleNamespace(
        task_id=tasks,
        attempt_id=[succeeded.attempt_id, running.attempt_id],
        subscription_id=[active, paused, closed, exhausted],
        delivery_id=deliveries,
        heir=heir.credential_id,
        reviewed=reviewed_too,
    )


def frames_of(url, token, subscription, foreign_delivery, at_the_end):
    """Send every kind of frame. Returns all that the server sends, with its reason for closing."""
    heard, headers = [], {"Authorization": f"Bearer {token}"}
    protocols = ["orbit.events.v1", "orbit.events.v1+nack"]

    def ask(kind, **members):
        socket.send(json.dumps({"type": kind, "request_id": f"r{len(heard)}", **members}))
        while json.loads(text := socket.recv(20))["type"] == "delivery":
            heard.append(text)
        heard.append(text)

    address = url.replace("http", "ws", 1) + "/v1/events/connect"
    with connect(address, subprotocols=protocols, additional_headers=headers, proxy=None) as socket:
        try:
            ask("hello", subscription_id=subscription, capacity=32)
            ask("pull", max=32)
            proofs = [{"delivery_id": foreign_delivery, "lease_epoch": 1, "lease_secret": SECRET}]
            proofs += [{name: one[name] for name in proofs[0]} for one in map(json.loads, heard) if "snapshot" in one]
            for kind, proof in product(("nack", "ack"), proofs):
                ask(kind, **proof)
            ask("ping")
            at_the_end()
            ask("pull", max=1)
            socket.recv(20)
        except ConnectionClosed as closed:
            heard.append(str(closed))
    return heard


def bodies_of(operation, current, own, foreign):
    """The requests for one address. `current` is the object there, if the customer can read it."""
    change = {"expected_revision": current.get("revision", 1), "reason": "mine"}
    proof = {"lease_secret": SECRET}
    task = {"queue": QUEUE, "input": 1}
    heirs = [foreign.heir, own.heir] if current.get("name") == "paused" else [foreign.heir]
    confirmations = [proof | {"attempt_id": one, "outcome": "failed"} for one in own.attempt_id + foreign.attempt_id]
    reruns = [{"task_id": one, "idempotency_key": one} | change for one in [own.reviewed, *foreign.task_id]]
    return {
        "/v1/tasks": [task, task | {"queue": "unknown"}],
        "/v1/task-batches": [{"items": [task | {"idempotency_key": "k"}]}],
        "/v1/task-reruns": [{"items": [one | {"expected_revision": 3} for one in reruns]}],
        "/v1/event-subscriptions": [{"name": name, "queue": QUEUE, "exist_ok": True} for name in ("new", "active")],
        "/v1/worker/claims": [{"queue": QUEUE, "worker_id": "mine", "max": 64}],
        "/v1/worker/results": [{"items": confirmations}],
        "heartbeat": [proof],
        "result": [proof | {"outcome": "failed"}],
        "resolve": [change | {"outcome": "failed"}],
        "retry": [change | {"additional_attempts": 1}],
        "close": [change | {"discard": True}],
        "rebind": [change | {"new_credential_id": one} for one in heirs],
        **{name: [change] for name in ("cancel", "rerun", "pause", "resume")},
    }[operation.path if "{" not in operation.path else operation.path.rpartition("/")[2]]


def answers_of(customer, operation, own, foreign):
    """Call an operation on each object of both customers."""
    names = re.findall(r"{(\w+)}", operation.path)
    for values in product(*(getattr(own, name) + getattr(foreign, name) for name in names)):
        path = operation.path.format(**dict(zip(names, values, strict=True)))
        if operation.method == "GET":
            yield customer.get(path)
            if "status" in operation.accepted:
                yield customer.get(path, status="DISABLED")
            continue
        current = customer.get(path.rpartition("/")[0]).json()
        for body in bodies_of(operation, current, own, foreign):
            yield customer.post(path, body)


def test_a_customer_finds_only_the_markers_that_are_meant_for_it(orbit_scene, orbit_server, orbit_database):
    """Its credential has every action. A new route fails this test until `bodies_of` has a request for it."""
    scene, url = orbit_scene, orbit_server.base_url

    def operator(*words, reason):
        assert main.run([*words, "--reason", marker(f"operator-{reason}"), "--dsn", orbit_database.dsn]) == 0

    scene.add_queue(marker("queue"))
    credential, other = (new_customer(scene, marker(name)) for name in ("own", "foreign"))
    with httpx.Client(base_url=url, timeout=30) as http:
        foreign, own = plant(scene, operator, http, other, "foreign"), plant(scene, operator, http, credential, "own")
        scene.result(as_json("seller-result"))
        scene.submit(as_json("waiting-input"), credential=other)
        listening = scene.subscribe("listening", credential=credential)

        def close():
            operator("subscriptions", "close", listening, "--discard", reason="disconnecting")

        heard = [
            frame
            for subscription in (listening, *foreign.subscription_id)
            for frame in frames_of(url, credential.token, subscription, foreign.delivery_id[0], close)
        ]
        kinds = set(re.findall(r'"type":"(\w+)"', "".join(heard)))
        assert kinds == {"hello_ok", "delivery", "pull_done", "ack_result", "nack_result", "pong", "error"}

        # Reads come first, while the markers stand, and closing comes last.
        order = sorted(OPERATIONS, key=lambda one: (one.method != "GET", one.path.endswith("/close")))
        for operation in order:
            answers = list(answers_of(Caller(http, credential.token), operation, own, foreign))
            statuses = {one.status_code for one in answers}
            assert statuses <= {200, 201, 403, 404, 409, 422}, operation.name
            needs_a_secret = "{attempt_id}" in operation.path
            assert needs_a_secret or operation.status in statuses, operation.name
            for one in answers:
                if any(name in one.url.path for name in foreign.task_id + foreign.attempt_id + foreign.subscription_id):
                    assert one.status_code == 404, one.url
                heard.append(f"{one.headers} {one.text}")
        heard.append(http.get("/openapi.json").text)

    assert set(re.findall(r"MARK\.([\w-]+)\.END", "".join(heard))) == MEANT
