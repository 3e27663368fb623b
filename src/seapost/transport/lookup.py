"""How a dispatcher asks a consumer whether it still has a receipt: with the targeted read of RCP-07."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Final

import orjson

from seapost.contracts.digest import ALGORITHM
from seapost.database.cancellation import shielded
from seapost.model.failure import Blame, Failure
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import ErrorCode, Retryable
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger, new_reference

Presence = bool | Retryable | None
"""Whether the consumer has the receipt. `Retryable` if it cannot be asked now, and None if it has no such read."""

ReceiptLookup = Callable[[LatestReceipt, float], Awaitable[Presence]]
"""Takes a receipt and a timeout in seconds."""

ReceiptReader = Callable[[bytes], Awaitable[bytes]]
"""The consumer's side: takes the body of a read request and returns the body of its result."""

UNANSWERED: Final = Retryable(ErrorCode.DEFERRED, "receipt_check_failed", reached=False, failure=Failure(Blame.NETWORK))

_LOG: Final = get_logger("seapost.dispatcher")


def read_request(receipt: LatestReceipt) -> dict[str, str]:
    """The request for this receipt, as a JSON object."""
    member = receipt.member
    return {
        "destination": member.destination,
        "consumerName": member.consumer_name,
        "eventId": str(receipt.event_id),
        "eventType": member.event_type,
        "eventSchemaVersion": member.schema_version,
        "eventEnvelopeDigestAlgorithmVersion": ALGORITHM,
        "eventEnvelopeSha256": receipt.event_digest.hex(),
        "receiptType": member.receipt_type,
        "receiptRef": receipt.reference,
        "receiptSchemaVersion": member.receipt_schema_version,
        "receiptDigestAlgorithmVersion": ALGORITHM,
        "receiptDigest": receipt.digest.hex(),
    }


def presence_in(result: bytes) -> bool | None:
    """Interpret the body of a result; None if it is something else. A conflicting receipt has not been lost."""
    try:
        return {"found": True, "conflicting": True, "not_found": False}[orjson.loads(result)["result"]]
    except KeyError, TypeError, ValueError:
        return None


def local_lookup(read: ReceiptReader) -> ReceiptLookup:
    """The lookup for an inbox in this process. If it fails or is late, the consumer's database is to blame."""

    async def has_receipt(receipt: LatestReceipt, timeout_seconds: float) -> Presence:
        reading = asyncio.ensure_future(read(orjson.dumps(read_request(receipt))))
        try:
            async with asyncio.timeout(timeout_seconds):
                return presence_in(await shielded(reading))
        except Exception as error:  # noqa: BLE001 - becomes the outcome
            name, reference = receipt.member.destination, new_reference("inbox_unavailable")
            _LOG.warning(LogEvent.RECEIPT_CHECK_FAILED, destination=name, reference=reference, exc_info=error)
            return replace(UNANSWERED, reference=reference, failure=Failure(Blame.CONSUMER))
        finally:
            reading.cancel()  # not awaited: the driver takes seconds to cancel a statement on a frozen server

    return has_receipt
