"""Today's worker publishes the messages that a release's Celery relay stored, under that release's settings."""

import sys
from datetime import date
from decimal import Decimal
from pathlib import Path

import pytest

from tests.brokers.servers import rabbitmq, redis
from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.kit.commands import Running
from tests.kit.eventually import eventually
from tests.kit.serving import free_port

pytest.importorskip("celery")
kombu = pytest.importorskip("kombu")
pytestmark = pytest.mark.req("DJG-05")

EXPECTED = {
    "waiting": ("celery", [{"z": 1.0, "a": [2**63, "Zoë\0"]}], {"price": Decimal("1.10"), "day": date(2025, 2, 1)}),
    "compressed": ("celery", ["small"], {}),
    "countdown": ("celery", [1], {}),
    "audited": ("audit", [3], {}),
    "routed": ("mail", [4], {}),
}


@pytest.fixture(params=["redis", "amqp"])
def broker(request, tmp_path):
    """The URL of a new broker, which has no queue or exchange."""
    if request.param == "amqp":
        with rabbitmq(tmp_path) as (port, *_):
            yield f"amqp://ada:hunter2@127.0.0.1:{port}//"
    else:
        with redis(tmp_path, port := free_port()):
            yield f"redis://:hunter2@127.0.0.1:{port}/0"


@pytest.mark.slow
@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("release", since("0.9.0"))
def test_stored_messages_reach_their_queues_when_due(release, broker):
    """Once each, with exact arguments. The stored declarations create the queues, and a distant countdown waits."""
    with restored("relay", release) as site:
        site.env |= {"DJANGO_SETTINGS_MODULE": "settings", "JOBS_BROKER": broker}
        with unchanged(site, ["postgres"], ("seapost.outbox_events", "seapost.outbox_deliveries")):
            site.run("python -m django migrate")
            site.run("python -m django seapost migrate --post")
        with Running("-m", "django", "seapost_worker", folder=site.folder, env=site.env, program=Path(sys.executable)):
            eventually(lambda: site.deliveries("postgres") == {"acknowledged": 5, "pending": 1}, deadline_seconds=90)

        with kombu.Connection(broker) as connection:
            channel, found = connection.default_channel, []
            for queue in ("celery", "audit", "mail"):
                while message := channel.basic_get(queue, no_ack=True):
                    found.append((queue, channel.message_to_python(message)))
            calls = sorted((one.headers["id"], (queue, *one.decode()[:2])) for queue, one in found)
            assert calls == sorted(EXPECTED.items())
            messages = {one.headers["id"]: one for _, one in found}
            assert (messages["compressed"].headers["tenant"], messages["routed"].properties["priority"]) == ("acme", 3)
            if broker.startswith("amqp"):  # RabbitMQ refuses a declaration that differs from the queue
                channel.queue_declare("mail", durable=True, auto_delete=False, arguments={"x-max-priority": 9})


@pytest.mark.scenario
@pytest.mark.parametrize("release", since("0.14.0"))
def test_revoke_finds_a_stored_countdown(release):
    """It replaces the message by one that is due, which Celery's workers then discard."""
    with restored("relay", release) as site:
        site.env["DJANGO_SETTINGS_MODULE"] = "settings"
        site.run("python -m django migrate")
        site.run("python -m django seapost migrate --post")
        revoke = "import django\ndjango.setup()\nfrom jobs import app\napp.control.revoke('distant')\n"
        (site.folder / "revoke.py").write_text(revoke, encoding="utf-8")
        site.run("python revoke.py")
        assert site.deliveries("postgres") == {"cancelled": 1, "pending": 6}
        assert site.rows("postgres", "select from seapost.outbox_deliveries where available_at > now()") == []
