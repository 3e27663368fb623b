"""Publishes a stored message to Celery's broker (DJG-05)."""
# pyright: basic
# Celery and Kombu have no types of their own.

from __future__ import annotations

import time
from base64 import b64decode
from collections import deque
from contextlib import suppress
from functools import lru_cache
from itertools import count
from typing import Any, Final

from amqp.exceptions import ChannelError, MessageNacked
from kombu.entity import Exchange, Queue, binding
from kombu.messaging import Producer

from seapost.django._celery.discovery import App
from seapost.django._queues.outages import PAUSE_SECONDS_MAX
from seapost.model.errors import Retry
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

PATIENCE_SECONDS: Final = 10
HEARTBEAT_SECONDS: Final = 120
"""Without heartbeats, RabbitMQ in an alarm would never notice the connections that we give up."""
LOG_SECONDS: Final = 600

_TIMEOUTS: Final = ("read_timeout", "write_timeout", "socket_timeout", "socket_connect_timeout")
_idle: Final = deque[Any]()


class CeleryBrokerFailed(Retry):
    """`status` quotes the reason. The code `deferred` uses up no attempt."""


def publish(app: App, message: dict[str, Any]) -> None:
    """In an outage the message keeps its place for a while, so that a backlog does not spin through its retries."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    for failures in count():
        broker, is_open = _connection(app)
        try:
            if not is_open:
                _open(broker)
                is_open = True
            _publish(app, Producer(broker, auto_declare=False), message)
        except Exception as error:
            is_refused = is_open and isinstance(error, ChannelError | MessageNacked)
            problem = "refuses a task or has no queue for it" if is_refused else "is unreachable or takes no tasks"
            reason = f"Celery's broker {broker.as_uri()} {problem} ({type(error.__cause__ or error).__name__})"
            with suppress(Exception):  # with it go its declarations and unanswered confirms
                broker.collect()
            if (is_refused and failures) or time.monotonic() > deadline:
                _log_once(reason, time.monotonic() // LOG_SECONDS)
                raise CeleryBrokerFailed(reason, code="deferred") from error
            time.sleep(min(failures / 10, PAUSE_SECONDS_MAX))
        else:
            _idle.append(broker)
            return


def _connection(app: App) -> tuple[Any, bool]:
    with suppress(IndexError):
        return _idle.pop(), True
    options = dict.fromkeys(_TIMEOUTS, PATIENCE_SECONDS) | app.conf.broker_transport_options | {"confirm_publish": True}
    return app.connection_for_write(transport_options=options, heartbeat=HEARTBEAT_SECONDS), False


def _open(broker: Any) -> None:  # noqa: ANN401 - Kombu's
    """RabbitMQ in an alarm keeps what it does not confirm. So send nothing first, or each retry would leave a copy."""
    broker.ensure_connection(max_retries=len(broker.alt), interval_start=0)
    if broker.transport.driver_type == "amqp":
        Producer(broker).publish("", timeout=PATIENCE_SECONDS)


def _publish(app: App, producer: Producer, message: dict[str, Any]) -> None:
    options, relay = dict(message["properties"]), message["relay"]
    address, milliseconds = options.pop("delivery_info"), options.pop("expiration", None)
    if address["exchange"].startswith("celery_delayed_"):  # the countdown has passed in PostgreSQL
        address["exchange"] = "celery_delayed_delivery"
    queues = [_entity(Queue, one) for one in relay["queues"]]
    producer.publish(
        b64decode(message["body"]),
        content_type=message["content-type"],
        content_encoding=message["content-encoding"],
        headers=message["headers"],
        expiration=milliseconds and int(milliseconds) / 1000,
        declare=queues,
        mandatory=not relay["is_broadcast"],  # RabbitMQ confirms even what no queue takes
        timeout=PATIENCE_SECONDS,
        **options | address,
    )
    if event := relay["sent_event"]:
        with suppress(Exception):  # a monitor's event must not repeat the task
            event |= address | {"queue": queues[0].name if queues else None}
            app.events.Dispatcher(producer.connection, enabled=False).publish("task-sent", event, producer)


def _entity(kind: Any, fields: dict[str, Any]) -> Any:  # noqa: ANN401 - Kombu's
    """The reverse of `as_dict`."""
    parts = {"exchange": fields["exchange"] and Exchange(**fields["exchange"])}
    if fields.get("bindings"):
        parts["bindings"] = [_entity(binding, one) for one in fields["bindings"]]
    return kind(**fields | parts)


@lru_cache(maxsize=16)
def _log_once(reason: str, _period: float) -> None:
    get_logger("seapost.celery").error(LogEvent.CELERY_BROKER_FAILED, advice=f"{reason}. Its tasks are kept.")
