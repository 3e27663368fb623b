"""The negative acknowledgement, an extension of `orbit.events.v1` (LSE-31).

A client offers `NACK_PROTOCOL` beside `orbit.events.v1`. The frames exist only if the server selects it.
"""

from typing import Annotated, Final, Literal

from pydantic import Field

from orbit.wire.frames import PROTOCOL, ClientFrame, Id, Positive, Secret, ServerFrame

NACK_PROTOCOL: Final = f"{PROTOCOL}+nack"


class Nack(ClientFrame):
    """Ends a lease early. The delivery is sent again after its backoff, if it has attempts left."""

    type: Literal["nack"]
    request_id: Id
    delivery_id: Id
    lease_epoch: Positive
    lease_secret: Annotated[Secret, Field(repr=False)]


class NackResult(ServerFrame):
    """The response to a `nack`. `code` is null on success, else `DELIVERY_LEASE_LOST` or `DELIVERY_NOT_FOUND`."""

    type: Literal["nack_result"]
    request_id: Id
    delivery_id: Id
    code: str | None
