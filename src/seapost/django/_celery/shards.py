"""Gives each of Celery's queues and priorities a lane of the relay, so that a backlog delays no other (DJG-05)."""
# pyright: basic
# Celery has no types of its own.

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final
from zlib import crc32

from seapost.django._celery.discovery import App

RELAY_SHARDS: Final = 64
_PRIORITIES: Final = 10


def shard_of(app: App, options: Mapping[str, Any]) -> int:
    """The lane of a routed task. Lane 0 is left to the tasks that were stored before there were lanes."""
    name, listed, priority = _name(options), _listed(app), options.get("priority")
    position = listed.index(name) if name in listed else crc32(ascii(name).encode())
    return 1 + (position * _PRIORITIES + (priority if isinstance(priority, int) else 0)) % (RELAY_SHARDS - 1)


@lru_cache(maxsize=8)
def _listed(app: App) -> list[str]:
    """The queues that the settings name. Every process numbers them alike, whereas two hashes can be equal."""
    routes = app.conf.task_routes if isinstance(app.conf.task_routes, Mapping) else {}
    routed = (_name(one if isinstance(one, Mapping) else {"queue": one}) for one in routes.values())
    return sorted({app.conf.task_default_queue, *app.amqp.Queues(app.conf.task_queues), *routed})


def _name(route: Mapping[str, Any]) -> str:
    """A routing key comes first, because Celery adds its default queue to a call that has only a key."""
    queue = route.get("queue")
    return str(route.get("routing_key") or getattr(queue, "name", queue))
