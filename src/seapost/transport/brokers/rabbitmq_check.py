"""Tries what a publisher or a subscriber of a RabbitMQ stream will do, without changing anything.

The server checks a permission before it looks at the object or the arguments. So a call with an invalid argument, or
for a missing object, shows whether the real one would be allowed.
"""

from collections.abc import AsyncGenerator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any

from aio_pika import exceptions
from aio_pika.abc import AbstractConnection


@asynccontextmanager
async def _channel(connection: AbstractConnection, *expected: type[Exception]) -> AsyncGenerator[Any]:
    """The protocol's channel, one for each call, because an error closes it."""
    channel = await connection.channel(publisher_confirms=False)
    with suppress(*expected):
        yield await channel.get_underlay_channel()


async def try_exchange(connection: AbstractConnection, name: str) -> bool:
    """Try to declare the exchange, and return whether it exists."""
    async with _channel(connection, exceptions.ChannelNotFoundEntity) as channel:
        await channel.exchange_declare(name, passive=True)
        await channel.exchange_declare(name, exchange_type="fanout", durable=True)
        return True
    async with _channel(connection, exceptions.ChannelPreconditionFailed) as channel:
        await channel.exchange_declare(name, exchange_type="fanout", durable=True, arguments={"alternate-exchange": 0})
    return False


async def try_publishing(connection: AbstractConnection, exchange: str) -> None:
    """Publish in a transaction that is rolled back. During an alarm, the server blocks the connection."""
    async with _channel(connection, exceptions.ChannelNotFoundEntity) as channel:
        await channel.tx_select()
        await channel.basic_publish(b"probe", exchange=exchange)
        await channel.tx_rollback()


async def try_queue(connection: AbstractConnection, exchange: str, name: str, arguments: Mapping[str, object]) -> str:
    """Try to declare, bind and read the queue, and describe it."""
    failing = (exceptions.ChannelNotFoundEntity, exceptions.ChannelPreconditionFailed)
    state = "does not exist yet"
    async with _channel(connection, *failing) as channel:
        await channel.queue_declare(name, passive=True)
        state = "has other arguments than Seapost's, and keeps them"
        await channel.queue_declare(name, durable=True, arguments=dict(arguments))
        state = "exists"
    async with _channel(connection, *failing) as channel:
        await channel.queue_declare(name, durable=True, arguments={"x-max-length": "invalid"})
    async with _channel(connection, *failing) as channel:
        await channel.queue_unbind(name, exchange, routing_key="probe")  # needs the permissions of binding
    async with _channel(connection, *failing) as channel:
        await channel.basic_consume(name, lambda _: None, arguments={"x-priority": "invalid"})  # pyright: ignore[reportUnknownLambdaType]
    return f"the queue {name} {state}"
