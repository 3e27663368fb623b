"""Publishes waiting messages together (DJG-05). What the broker does not take is left to `publish`, which says why."""
# pyright: basic
# Celery and Kombu have no types of their own.

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Generator
from contextlib import contextmanager, nullcontext, suppress
from typing import Final

from amqp import spec
from kombu.messaging import Producer
from kombu.transport import pyamqp
from kombu.utils.json import loads

from seapost.django._celery import publish
from seapost.django._celery.publish import IDLE, Link, Message, send
from seapost.django._queues.calls import TaskCall
from seapost.inbox.sharing import Sharing
from seapost.model.task_names import CELERY_PREFIX

BATCH_MAX: Final = 16
REPEATED_MAX: Final = 100
BYTES_MAX: Final = 100_000
"""A larger message goes alone. RabbitMQ closes the whole connection if its headers exceed a frame."""


class _Channel(pyamqp.Channel):
    """Carries one message at a time, because RabbitMQ can refuse one by closing its channel, with all its confirms."""

    is_answered = is_refused = False

    def __init__(self, link: Link) -> None:
        super().__init__(link.broker.connection)
        del self.basic_publish  # the variant that waits for each confirm
        self.open()
        self.confirm_select()
        self.events["basic_return"].add(lambda *_: setattr(self, "is_refused", True))  # its `basic_ack` follows
        self.events["basic_ack"].add(lambda *_: setattr(self, "is_answered", True))
        self.events["basic_nack"].add(self._on_refusal)

    def _on_refusal(self, *_: object) -> None:
        self.is_answered = self.is_refused = True

    def _on_close(self, *_: object) -> None:  # pyright: ignore[reportIncompatibleMethodOverride]
        self._on_refusal()
        self.send_method(spec.Channel.CloseOk)
        self.collect()


def _publish_together(calls: list[TaskCall]) -> list[int]:
    messages, taken = dict[int, Message](), list[int]()
    for position, call in enumerate(calls):
        with suppress(Exception):
            text = json.dumps(stored := call.arguments()[1])
            if call.task.startswith(CELERY_PREFIX) and "relay" in stored and len(text) <= BYTES_MAX:
                messages[position] = loads(text)
    try:
        link = IDLE.pop()
    except IndexError:
        return taken
    try:
        hand_over = _confirm if isinstance(link.broker.transport, pyamqp.Transport) else _pipe
        hand_over(link, _declared(link, messages), taken)
    except Exception:  # noqa: BLE001 - `publish` meets it again
        link.close(is_outage=True)
    else:
        for position in taken:
            link.announce(messages[position])
        IDLE.append(link)
    return taken


def _declared(link: Link, messages: dict[int, Message]) -> dict[int, Message]:
    """Those whose queues the broker accepts. Neighbours mostly have the same ones."""
    found, known = dict[int, Message](), list[object]()
    for position, message in messages.items():
        with _skipping_refusal(link):
            if (queues := message["relay"]["queues"]) not in known:
                link.declare(message)
                known.append(queues)
            found[position] = message
    return found


def _confirm(link: Link, messages: dict[int, Message], taken: list[int]) -> None:
    """Send all, then wait for RabbitMQ's answers."""
    link.channels = [one for one in link.channels if one.is_open]
    link.channels += [_Channel(link) for _ in range(len(messages) - len(link.channels))]
    sent = dict[int, _Channel]()
    try:
        for (position, message), channel in zip(messages.items(), link.channels, strict=False):
            channel.is_answered = channel.is_refused = False
            with _skipping_refusal(link):
                send(Producer(channel, auto_declare=False), message)
                sent[position] = channel
        while not all(one.is_answered for one in sent.values()):
            link.broker.drain_events(timeout=publish.PATIENCE_SECONDS)
    finally:
        taken += [position for position, one in sent.items() if one.is_answered and not one.is_refused]


def _pipe(link: Link, messages: dict[int, Message], taken: list[int]) -> None:
    """Kombu does not say which commands of a pipeline failed. So each of Redis's lists gets its own."""
    groups = defaultdict[str, list[int]](list)
    for position, message in messages.items():
        groups[repr([message["properties"][one] for one in ("delivery_info", "priority")])].append(position)
    for group in groups.values():
        with _skipping_refusal(link):
            sent = list[int]()
            with link.producer.batch() if getattr(link.producer, "supports_batch_publish", False) else nullcontext():
                for position in group:
                    with _skipping_refusal(link):
                        send(link.producer, messages[position])
                        sent.append(position)
            taken += sent


@contextmanager
def _skipping_refusal(link: Link) -> Generator[None]:
    try:
        yield
    except Exception as error:
        if link.refusal(error.__cause__ or error) is None:
            raise


SHARING: Final = Sharing(_publish_together, lambda: bool(IDLE), BATCH_MAX, REPEATED_MAX)
"""Only `publish` connects, so an outage is met and reported there."""
