"""Publishes a stored message to Celery's broker (DJG-05)."""
# pyright: basic
# Celery and Kombu have no types of their own.

from __future__ import annotations

import time
from base64 import b64decode
from collections import deque
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any, Final

from amqp.exceptions import ChannelError, FrameError, FrameSyntaxError, MessageNacked, PreconditionFailed
from kombu.entity import Exchange, Queue, binding
from kombu.exceptions import OperationalError
from kombu.messaging import Producer
from kombu.transport import virtual

from seapost.django._celery.discovery import App
from seapost.django._queues.outages import PAUSE_SECONDS_MAX
from seapost.model.errors import Retry
from seapost.telemetry.catalog import LogEvent
from seapost.telemetry.logging import get_logger

PATIENCE_SECONDS: Final = 10
HEARTBEAT_SECONDS: Final = 120
"""Without heartbeats, RabbitMQ in an alarm would never notice the connections that we give up."""
LOG_SECONDS: Final = 600

Message = dict[str, Any]

_TIMEOUTS: Final = ("read_timeout", "write_timeout", "socket_timeout", "socket_connect_timeout")
_CAUSES: Final = {  # by name, because Redis's client is optional; the errors' own texts may quote the task
    MessageNacked.__name__: "the queue is full or has failed",
    FrameSyntaxError.__name__: "a header or option cannot be encoded",
    FrameError.__name__: "its headers are too large",
    "NoPermissionError": "the login may not write there",
    KeyError.__name__: "KeyError",  # Kombu lists it among Redis's connection errors
}
_logged: Final = dict[type, float]()


class CeleryBrokerFailed(Retry):
    """`status` quotes the reason. The code `deferred` uses up no attempt."""


class _Unroutable(ChannelError):
    """What RabbitMQ answers to a mandatory message, and Kombu's virtual transports do not."""


class Link:
    """A connection to the broker, for one thread at a time."""

    producer: Any = None

    def __init__(self, app: App) -> None:
        options = dict.fromkeys(_TIMEOUTS, PATIENCE_SECONDS) | app.conf.broker_transport_options
        options["confirm_publish"] = True
        self.app, self.broker = app, app.connection_for_write(transport_options=options, heartbeat=HEARTBEAT_SECONDS)
        self.channels = list[Any]()  # for batches

    def open(self) -> None:
        """RabbitMQ in an alarm keeps what it does not confirm. So send nothing first, or each retry leaves a copy."""
        self.broker.ensure_connection(max_retries=len(self.broker.alt), interval_start=0)
        if self.broker.transport.driver_type == "amqp":  # not on the channel that a refused declaration closes
            Producer(channel := self.broker.channel()).publish("", timeout=PATIENCE_SECONDS)
        elif isinstance(channel := self.broker.default_channel, virtual.Channel):
            vars(channel)["_lookup"] = partial(_bound_queues, channel._lookup)  # noqa: SLF001
        self.producer = Producer(channel, auto_declare=False)

    def declare(self, message: Message) -> None:
        """A queue whose arguments have changed since the task was stored is used as it is."""
        for fields in message["relay"]["queues"]:
            with suppress(PreconditionFailed):
                Producer(self.broker, auto_declare=False).maybe_declare(_entity(Queue, fields))
        name, channel = _address(message)["exchange"], self.producer.channel
        if name and isinstance(channel, virtual.Channel) and name not in channel.state.exchanges:
            # Redis stores no exchange's type, so Kombu would take a topic exchange for a direct one.
            exchanges = (one.exchange for queue in self.app.amqp.queues.values() for one in (queue, *queue.bindings))
            if exchange := next((one for one in exchanges if one and one.name == name), None):
                exchange.declare(channel=channel)

    def announce(self, message: Message) -> None:
        """Send the event `task-sent`, if the app wants it. Its failure must not repeat the task."""
        with suppress(Exception):
            if event := message["relay"]["sent_event"]:
                queues = message["relay"]["queues"]
                event |= _address(message) | {"queue": queues[0]["name"] if queues else None}
                self.app.events.Dispatcher(self.broker, enabled=False).publish("task-sent", event, self.producer)

    def refusal(self, error: BaseException) -> str | None:
        """Why a working broker does not take one message; None in an outage."""
        if self.producer is None:
            return None
        if isinstance(error, ChannelError):
            return str(error.reply_text)
        if "WRONGTYPE" in str(error):
            return "its key in Redis is not a list"
        outages = (OSError, OperationalError, *self.broker.connection_errors, *self.broker.channel_errors)
        return _CAUSES.get(name := type(error).__name__, None if isinstance(error, outages) else name)

    def close(self, *, is_outage: bool) -> None:
        """With it go its declarations and unanswered confirms. A silent broker would also keep what idle ones send."""
        with suppress(Exception):
            self.broker.collect()
        with suppress(IndexError):
            while is_outage:
                IDLE.pop().close(is_outage=False)


IDLE: Final = deque[Link]()


def publish(app: App, message: Message) -> None:
    """In an outage the message keeps its place for a while, so that a backlog does not spin through its retries."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    for failures in count():
        link = None
        with suppress(IndexError):
            link = None if failures else IDLE.pop()
        link, is_new = link or Link(app), link is None
        try:
            if is_new:
                link.open()
            link.declare(message)
            send(link.producer, message)
        except Exception as error:
            refusal = link.refusal(error)
            link.close(is_outage=refusal is None)
            if (refusal and is_new) or time.monotonic() > deadline:  # an old link may rely on a lost declaration
                raise _failure(link, message, error.__cause__ or error, refusal) from error
            time.sleep(min(failures / 10, PAUSE_SECONDS_MAX))
        else:
            link.announce(message)
            IDLE.append(link)
            return


def send(producer: Producer, message: Message) -> None:
    """Hand the message to the producer's channel. Only a broadcast may reach no queue."""
    options, is_broadcast = dict(message["properties"]), message["relay"]["is_broadcast"]
    del options["delivery_info"]
    milliseconds = options.pop("expiration", None)
    with suppress(*[_Unroutable] * is_broadcast):
        producer.publish(
            b64decode(message["body"]),
            content_type=message["content-type"],
            content_encoding=message["content-encoding"],
            headers=message["headers"],
            expiration=milliseconds and int(milliseconds) / 1000,
            mandatory=not is_broadcast,  # RabbitMQ confirms even what no queue takes
            timeout=PATIENCE_SECONDS,
            **options | _address(message),
        )


def _address(message: Message) -> dict[str, Any]:
    address = message["properties"]["delivery_info"]
    is_delayed = address["exchange"].startswith("celery_delayed_")  # the countdown has passed in PostgreSQL
    return address | {"exchange": "celery_delayed_delivery"} if is_delayed else address


def _bound_queues(lookup: Any, *address: object) -> Any:  # noqa: ANN401 - Kombu's
    """Checks the very lookup by which Kombu delivers, so that no binding can vanish in between."""
    if not (queues := lookup(*address)):
        raise _Unroutable("NO_ROUTE")
    return queues


def _entity(kind: Any, fields: dict[str, Any]) -> Any:  # noqa: ANN401 - Kombu's
    """The reverse of `as_dict`."""
    parts = {"exchange": fields["exchange"] and Exchange(**fields["exchange"])}
    if fields.get("bindings"):
        parts["bindings"] = [_entity(binding, one) for one in fields["bindings"]]
    return kind(**fields | parts)


def _failure(link: Link, message: Message, error: BaseException, refusal: str | None) -> CeleryBrokerFailed:
    """Each kind of error is logged once in a while."""
    problem = f"is unreachable or takes no tasks ({type(error).__name__})"
    if refusal:
        exchange, key = _address(message)["exchange"], _address(message)["routing_key"]
        target = f"the exchange {exchange!r} with the routing key {key!r}" if exchange else f"the queue {key!r}"
        problem = f"refuses a task for {target} ({refusal.replace('NO_ROUTE', 'no queue takes it')})"
    reason, period = f"Celery's broker {link.broker.as_uri()} {problem}", time.monotonic() // LOG_SECONDS
    if _logged.get(type(error)) != period:
        _logged[type(error)] = period
        get_logger("seapost.celery").error(LogEvent.CELERY_BROKER_FAILED, advice=f"{reason}. Its tasks are kept.")
    return CeleryBrokerFailed(reason, code="deferred")
