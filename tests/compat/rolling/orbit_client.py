"""`python orbit_client.py TOKEN URL...` takes tasks from submission to acknowledgement, changing servers."""

import sys
from uuid import uuid4

from orbit.sdk import EventConnection, ManagementClient, TaskClient

token, *urls = sys.argv[1:]
for first, second in zip(urls, reversed(urls), strict=True):
    name = uuid4().hex
    with (
        ManagementClient(first, token) as management,
        TaskClient(first, token, worker_id="first") as producer,
        TaskClient(second, token, worker_id="second") as worker,
    ):
        subscription = management.create_subscription(name=name, queue="billing").subscription_id
        producer.submit("billing", name)
        (claim,) = worker.claim("billing")
        worker.heartbeat(claim)
        producer.confirm(claim, outcome="succeeded", result=claim.input)
    with EventConnection.connect(second, token, subscription, capacity=1) as connection:
        (event,) = connection.pull(1, wait=20)
        assert event.snapshot["result"] == name
        connection.ack(event)
