"""Publishes a stored message to Celery's broker (DJG-05)."""
# pyright: basic
# Celery and Kombu have no types of their own.

import sys
import time
from base64 import b64decode
from collections import deque
from collections.abc import Generator, Iterable
from contextlib import contextmanager, nullcontext, suppress
from functools import partial
from itertools import count
from threading import Event, Thread
from types import SimpleNamespace
from typing import Any, Final

from amqp.exceptions import ChannelError, FrameError, FrameSyntaxError, MessageNacked, PreconditionFailed
from kombu import __version__ as kombu_version
from kombu.entity import Exchange, Queue, binding
from kombu.exceptions import OperationalError, VersionMismatch
from kombu.messaging import Producer
from kombu.transport import virtual

from seapost.django._celery.discovery import App
from seapost.django._queues.outages import PAUSE_SECONDS_MAX
from seapost.model.errors import Retry
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

TIMEOUT_SECONDS: Final = 10
EVENT_SECONDS: Final = 1
"""A published task has no receipt while its `task-sent` waits for a confirm."""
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
_FULL: Final = "Redis has reached its maxmemory"
_logged: Final = dict[tuple[type, bool], float]()


class CeleryBrokerFailed(Retry):
    """`status` quotes the reason. The code `deferred` uses up no attempt."""


class _Unroutable(ChannelError):
    """What RabbitMQ answers to a mandatory message, and Kombu's virtual transports do not."""


class BrokerConnection:
    """A connection to the broker, for one thread at a time.

    Attributes:
        has_transactions: whether `transaction` works. That is known after the first message, which always goes alone.
        is_blocked: whether RabbitMQ has reported an alarm.
    """

    producer: Any = None
    has_transactions = is_blocked = False

    def __init__(self, app: App) -> None:
        options = dict.fromkeys(_TIMEOUTS, TIMEOUT_SECONDS) | app.conf.broker_transport_options
        options["confirm_publish"] = True
        options["on_blocked"] = lambda _: setattr(self, "is_blocked", True)
        options["on_unblocked"] = lambda: setattr(self, "is_blocked", False)
        self.app, self.broker = app, app.connection_for_write(transport_options=options, heartbeat=HEARTBEAT_SECONDS)
        self.channels = list[Any]()  # for batches
        self._closed = Event()

    def open(self) -> None:
        """Connect, and test RabbitMQ with an empty message.

        During a resource alarm, RabbitMQ keeps the messages that it does not confirm. Without the test, each retry
        would leave a copy of the task.
        """
        self.broker.ensure_connection(max_retries=len(self.broker.alt), interval_start=0)
        if self.broker.transport.driver_type == "amqp":  # not on the channel that a refused declaration closes
            Producer(channel := self.broker.channel()).publish("", timeout=TIMEOUT_SECONDS)
        elif isinstance(channel := self.broker.default_channel, virtual.Channel):
            vars(channel)["_lookup"] = partial(_bound_queues, channel._lookup)  # noqa: SLF001
        self.producer = Producer(channel, auto_declare=False)
        if seconds := self.broker.get_heartbeat_interval():
            Thread(target=self._send_heartbeats, args=[seconds / 4], name="seapost-heartbeats", daemon=True).start()

    def _send_heartbeats(self, pause_seconds: float) -> None:
        while not self._closed.wait(pause_seconds):
            try:
                IDLE.remove(self)
            except ValueError:  # it is in use
                continue
            try:
                with suppress(TimeoutError):
                    self.broker.drain_events(timeout=0)
                self.broker.heartbeat_check()
            except Exception:  # noqa: BLE001 - the next task connects again, and reports an outage
                self.close(is_outage=False)
            else:
                IDLE.appendleft(self)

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

    def send_alone(self, message: Message) -> None:
        """The broker may have lost what this connection has declared, so a channel's error gets a second try."""
        try:
            self._declare_and_send(message)
        except ChannelError:
            self._declare_and_send(message)

    def _declare_and_send(self, message: Message) -> None:
        with self._starting_over():
            self.declare(message)
            with self.transaction():
                send(self.producer, message)

    @contextmanager
    def transaction(self) -> Generator[None]:
        """Redis takes all that the block sends, or nothing. Of a mere pipeline, a full Redis would take a part."""
        is_piped = getattr(self.producer, "supports_batch_publish", False)
        with self.producer.batch(sys.maxsize) if is_piped else nullcontext() as batch:
            yield
            pipeline: Any = getattr(getattr(getattr(batch, "state", None), "session", None), "pipeline", None)
            self.has_transactions = isinstance(getattr(pipeline, "transaction", None), bool)  # it is also a method
            if self.has_transactions:
                pipeline.transaction = True

    @contextmanager
    def _starting_over(self) -> Generator[None]:
        """After a channel's error, forget the declarations, and the confirm that RabbitMQ has not sent."""
        try:
            yield
        except ChannelError:
            self.broker.declared_entities.clear()
            if isinstance(channel := self.producer.channel, virtual.Channel):
                channel.state.clear()
            else:
                channel.close()
                self.producer = Producer(self.broker.channel(), auto_declare=False)
            raise

    def finish(self, published: Iterable[Message]) -> None:
        """Send the events `task-sent`, if the app wants them, and become idle. A failure drops the remaining events."""
        try:
            with self._starting_over():
                for message in published:
                    if event := message["relay"]["sent_event"]:
                        queues = message["relay"]["queues"]
                        event |= _address(message) | {"queue": queues[0]["name"] if queues else None}
                        events = self.app.events.Dispatcher(self.broker, enabled=False, buffer_while_offline=False)
                        producer = SimpleNamespace(publish=partial(self.producer.publish, timeout=EVENT_SECONDS))
                        events.publish("task-sent", event, producer)
        except Exception as error:  # noqa: BLE001 - it must not repeat the tasks
            self.release(error)
        else:
            IDLE.append(self)

    def refusal(self, error: BaseException) -> str | None:
        """Why a working broker does not take one message; None in an outage."""
        if self.producer is None:
            return None
        if isinstance(error, ChannelError):
            return str(error.reply_text)
        if "WRONGTYPE" in str(error):
            return "its key in Redis is not a list"
        if "used memory > 'maxmemory'" in str(error):
            return _FULL
        outages = (OSError, OperationalError, *self.broker.connection_errors, *self.broker.channel_errors)
        return _CAUSES.get(name := type(error).__name__, None if isinstance(error, outages) else name)

    def release(self, error: BaseException) -> bool:
        """Keep the connection, and return True, if the error is a refusal that leaves it in a known state."""
        is_refusal, is_answer = self.refusal(error) is not None, isinstance(error, ChannelError | MessageNacked)
        is_kept = is_refusal and (is_answer or isinstance(self.producer.channel, virtual.Channel))
        IDLE.append(self) if is_kept else self.close(is_outage=not is_refusal)
        return is_kept

    def close(self, *, is_outage: bool) -> None:
        """Close the connection. In an outage also close the idle ones, as a silent broker would keep what they send."""
        self._closed.set()
        with suppress(Exception):
            self.broker.collect()
        with suppress(IndexError):
            while is_outage:
                IDLE.pop().close(is_outage=False)


IDLE: Final = deque[BrokerConnection]()


def publish(app: App, message: Message) -> None:
    """Publish one message. In an outage, keep trying for a while, so that a backlog does not spin through retries."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    for failures in count():
        connection = None
        with suppress(IndexError):
            connection = None if failures else IDLE.pop()
        connection, is_new = connection or BrokerConnection(app), connection is None
        try:
            if is_new:
                connection.open()
            connection.send_alone(message)
        except Exception as error:
            refusal = connection.refusal(cause := error.__cause__ or error)
            if connection.release(cause) or (refusal and is_new) or time.monotonic() > deadline:
                time.sleep(PAUSE_SECONDS_MAX if refusal == _FULL else 0)  # it would refuse the next task too
                raise _failure(connection, message, cause) from error
            time.sleep(min(failures / 10, PAUSE_SECONDS_MAX))
        else:
            connection.finish([message])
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
            timeout=TIMEOUT_SECONDS,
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


def _failure(connection: BrokerConnection, message: Message, error: BaseException) -> CeleryBrokerFailed:
    """Each kind of error is logged once in a while."""
    problem = f"is unreachable or takes no tasks ({type(error).__name__})"
    if connection.is_blocked:
        problem = "is full (RabbitMQ has a memory or disk alarm)"
    elif (refusal := connection.refusal(error)) == _FULL:
        problem = f"is full ({refusal})"
    elif refusal:
        exchange, key = _address(message)["exchange"], _address(message)["routing_key"]
        target = f"the exchange {exchange!r} with the routing key {key!r}" if exchange else f"the queue {key!r}"
        problem = f"refuses a task for {target} ({refusal.replace('NO_ROUTE', 'no queue takes it')})"
    reason, period = f"Celery's broker {connection.broker.as_uri()} {problem}", time.monotonic() // LOG_SECONDS
    if isinstance(error, AttributeError) and error.obj is not None:  # None is a closed connection or a missing client
        reason = f"Seapost's relay does not work with Kombu {kombu_version} ({error.name} is missing). Upgrade Seapost"
    elif isinstance(error, VersionMismatch):
        reason = f"The client for Celery's broker is too old for Kombu {kombu_version} ({error}). Upgrade it"
    if _logged.get(kind := (type(error), problem.startswith("is full"))) != period:
        _logged[kind] = period
        get_logger("seapost.celery").error(LogEvent.CELERY_BROKER_FAILED, advice=f"{reason}. Its tasks are kept.")
    return CeleryBrokerFailed(reason, code="deferred")
