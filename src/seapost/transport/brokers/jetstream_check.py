"""Tries what a publisher or a subscriber of a JetStream stream will do, without changing anything."""

# pyright: reportUnknownMemberType=false

from typing import Final

from nats.js.api import AccountInfo, AckPolicy, ConsumerConfig, StreamInfo
from nats.js.errors import NotFoundError

from seapost.transport.brokers.interface import BrokerUnavailable
from seapost.transport.nats.connection import API_SECONDS, Connection
from seapost.transport.nats.streams import stream_config

_NOT_STORED: Final = {"Nats-Expected-Stream": "none"}


async def try_role(connection: Connection, durable: str | None) -> None:
    """Raise `BrokerUnavailable` if the consumer `durable`, or else a publisher, could not work."""
    async with connection.calling():
        try:
            stream = await connection.jetstream.stream_info(connection.address.stream)
        except NotFoundError:
            stream = None
        await (_try_publisher(connection, stream) if durable is None else _try_consumer(connection, stream, durable))


async def _try_publisher(connection: Connection, stream: StreamInfo | None) -> None:
    address = connection.address
    subject = address.subject("stream")
    await _require(connection, subject)
    if stream is not None:
        if not any(_matches(pattern, subject) for pattern in stream.config.subjects or ()):
            raise BrokerUnavailable(f"the stream {address.stream} does not take the subject {subject}")
        return
    await _require(connection, f"{address.api_prefix}.STREAM.CREATE.{address.stream}")
    if (account := await _account(connection)) is None:
        return
    if 0 < account.limits.max_streams <= account.streams:
        raise BrokerUnavailable(f"the account has reached its max_streams of {account.limits.max_streams}")
    if 0 < account.limits.max_storage < (wanted := stream_config(address).max_bytes or 0):
        raise BrokerUnavailable(
            f"the account may store {account.limits.max_storage} bytes, and nats_stream_bytes_max is {wanted}"
        )


async def _try_consumer(connection: Connection, stream: StreamInfo | None, durable: str) -> None:
    address = connection.address
    prefix, names = f"{address.api_prefix}.CONSUMER", f"{address.stream}.{durable}"
    await _require(connection, f"{prefix}.INFO.{names}")
    await _require(connection, f"{prefix}.MSG.NEXT.{names}")
    await _require(connection, f"$JS.ACK.{names}.1.0.0.0.0", f"$JS.ACK._.probe.{names}.1.0.0.0.0")
    try:
        config = (await connection.jetstream.consumer_info(address.stream, durable)).config
    except NotFoundError:
        if not address.settings.nats_provision:
            raise BrokerUnavailable(f"the consumer {durable} is missing, and nats_provision is off") from None
    else:
        if fault := _fault(config):
            raise BrokerUnavailable(f"the consumer {durable} {fault}")
        return
    await _require(connection, f"{prefix}.DURABLE.CREATE.{names}")
    if stream is not None:
        account = await _account(connection)
        for limit in (stream.config.max_consumers or 0, account.limits.max_consumers if account else 0):
            if 0 < limit <= stream.state.consumer_count:
                raise BrokerUnavailable(f"the stream {address.stream} has reached max_consumers of {limit}")


def _fault(config: ConsumerConfig) -> str | None:
    if config.deliver_subject:
        return "must be a pull consumer"
    if config.ack_policy != AckPolicy.EXPLICIT:
        return "must have the ack policy explicit"
    if config.headers_only:
        return "must not be headers_only"
    return "must not limit max_deliver, which would drop events" if (config.max_deliver or 0) > 0 else None


def _matches(pattern: str, subject: str) -> bool:
    wanted, tokens = pattern.split("."), subject.split(".")
    if wanted[-1] == ">":
        wanted[-1:] = ["*"] * max(len(tokens) - len(wanted) + 1, 1)
    return len(wanted) == len(tokens) and all(one in ("*", token) for one, token in zip(wanted, tokens, strict=True))


async def _account(connection: Connection) -> AccountInfo | None:
    """None if the user may not ask."""
    is_allowed = await _may_publish(connection, f"{connection.address.api_prefix}.INFO")
    return await connection.jetstream.account_info() if is_allowed else None


async def _require(connection: Connection, *alternatives: str) -> None:
    for subject in alternatives:
        if await _may_publish(connection, subject):
            return
    raise BrokerUnavailable(f"the user may not publish to {alternatives[0]}")


async def _may_publish(connection: Connection, subject: str) -> bool:
    """Send a message that is no valid request or acknowledgement, and that no stream stores."""
    refusals = connection.refusals
    await connection.client.publish(subject, b"probe", headers=_NOT_STORED)
    for _ in range(2):  # the first ping can overtake the buffered message
        await connection.client.flush(round(API_SECONDS))
    return connection.refusals == refusals
