"""Stores the tasks of a Celery app that keeps its broker (DJG-05)."""
# pyright: basic
# Celery and Kombu have no types of their own.

from functools import cached_property, lru_cache, partial
from threading import Event
from typing import Any, Final

from amqp import Message, serialization
from celery import signals
from celery.app.amqp import AMQP
from celery.backends.rpc import RPCBackend
from celery.utils.functional import noop
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from kombu.common import Broadcast
from kombu.connection import Connection
from kombu.entity import Queue
from kombu.messaging import Producer
from kombu.transport import virtual

from seapost.adapters._django.routing import project_alias
from seapost.django._celery.discovery import RELAY_QUEUE, App, relaying_app, require_broker
from seapost.django._celery.send import SENDER, Sender, addressed, send
from seapost.django._celery.shards import shard_of

_IN_CELERYS_WORKER: Final = Event()
signals.worker_init.connect(lambda **_: _IN_CELERYS_WORKER.set(), weak=False)


class _Channel(virtual.Channel):
    basic_publish = addressed  # pyright: ignore[reportAssignmentType] - `Producer.publish` returns its result


_CHANNEL: Final = _Channel(Connection("memory://").transport)


class _Storing(Producer):
    """Stands in for the broker's producer, for one message. `more` is stored with it."""

    def __init__(self, replies: list[Queue], shard: int, *, is_amqp: bool, **more: object) -> None:
        super().__init__(None, auto_declare=False)
        self.channel = _CHANNEL  # as an argument, it would make Kombu copy an exchange
        self._replies, self._shard, self._is_amqp, self._more = replies, shard, is_amqp, more

    def publish(self, body: object, declare: list[Any] | None = None, **options: Any) -> None:  # pyright: ignore[reportIncompatibleMethodOverride]
        queues = [one.as_dict(recurse=True) for one in [*(declare or ()), *self._replies] if isinstance(one, Queue)]
        options["retry"] = False
        message: Any = super().publish(body, **options)
        if self._is_amqp:
            _encode_for_amqp(message, queues)
        send(RELAY_QUEUE, message | {"relay": self._more | {"queues": queues}}, shard=self._shard)


class Relay(AMQP):
    """Stores each task with Django's transaction; `manage.py seapost_worker` then publishes it to Celery's broker.

    Pass it as `Celery("shop", amqp="seapost.django.celery:Relay")`. Control, events and results do not pass through it.
    """

    app: App

    @cached_property
    def send_task_message(self) -> Any:  # noqa: ANN401 - Celery's  # pyright: ignore[reportIncompatibleVariableOverride]
        """Called by Celery, which routes, serializes and signals as usual."""
        return partial(self._send, AMQP.send_task_message.func(self))  # `super()` would cache it on this object

    def as_task_v2(self, *arguments: Any, **options: Any) -> Any:  # noqa: ANN401 - as above
        """Called by Celery. Its Redis and RPC backends would connect next, and so fail `delay` in an outage."""
        if hasattr(self.app.backend, "result_consumer"):  # `get` subscribes too
            self.app.backend.on_task_call = noop
        return super().as_task_v2(*arguments, **options)

    @cached_property
    def _broker(self) -> set[str]:
        """Where `seapost_worker` will publish."""
        require_broker(self.app)
        return _addresses((relaying_app() or self.app).connection_for_write())

    def _send(self, publish: Any, producer: Producer, name: str, message: Any, /, **options: Any) -> object:  # noqa: ANN401
        if "task" not in message.headers:
            raise ImproperlyConfigured("CELERY_TASK_PROTOCOL: must be 2 for Seapost's relay.")
        if self._is_direct(message.headers):
            return publish(producer, name, message, **options)
        connection: Any = producer.connection
        if not self._broker & (wanted := _addresses(connection)):
            raise ImproperlyConfigured(
                f"The task {name} is for the broker {min(wanted)}, but Seapost relays only to {min(self._broker)}. "
                "Leave out connection= and producer=, or send it with a second Celery app that has no amqp= argument."
            )
        has_reply = isinstance(self.app.backend, RPCBackend) and not message.headers.get("ignore_result")
        storing = _Storing(
            [self.app.backend.binding] if has_reply else [],
            shard_of(self.app, options),
            is_amqp=connection.transport.driver_type == "amqp",
            app=self.app.main,
            sent_event=message.sent_event,
            is_broadcast=isinstance(options.get("queue"), Broadcast),
        )
        return publish(storing, name, message._replace(sent_event=None), **options)

    def _is_direct(self, headers: dict[str, Any]) -> bool:
        """Celery's workers need the outbox only inside `atomic`. A retry would be rolled back there."""
        task = self.app.current_worker_task
        is_in_task = bool(task) and not task.request.is_eager
        if SENDER.get() is not None or not (is_in_task or _IN_CELERYS_WORKER.is_set()):
            return False
        is_successor = is_in_task and Sender(vars(task.request)).is_succeeded_by(headers)
        return is_successor or not connections[project_alias()].in_atomic_block


def _encode_for_amqp(message: dict[str, Any], queues: list[dict[str, Any]]) -> None:
    """Raise what RabbitMQ's client would raise in the caller, as for a UUID in a header."""
    given = message["properties"] | {"application_headers": message["headers"]}
    fields = [(kind, given[name]) for name, kind in Message.PROPERTIES if given.get(name) is not None]
    fields += [("s", name) for name in given["delivery_info"].values()]
    for queue in queues:
        fields += [("s", queue["name"]), ("F", queue["queue_arguments"])]
    serialization.dumps("".join(kind for kind, _ in fields), [value for _, value in fields])


@lru_cache(maxsize=10)  # as many as Celery's pool has
def _addresses(broker: Any) -> set[str]:  # noqa: ANN401 - Kombu's
    """Without passwords. Kombu renames localhost when it connects, and switches between alternatives."""
    return {one.as_uri().replace("localhost", "127.0.0.1") for one in [broker, *map(Connection, broker.alt)]}
