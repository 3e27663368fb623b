"""Gives each of Celery's queues and priorities a shard of the relay, so that a backlog delays no other (DJG-05).

The dispatcher takes turns among the shards of a destination, as it does among tenants.
"""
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
    """The shard of a routed task. Shard 0 has the jobs that were stored without one."""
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
    """A routing key comes first, because Celery adds its default queue to a job that has only a key."""
    queue = route.get("queue")
    return str(route.get("routing_key") or getattr(queue, "name", queue))
