"""How a dispatcher asks a consumer whether it still has a receipt: with the targeted read of RCP-07."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import orjson

from seapost.contracts.digest import ALGORITHM
from seapost.model.latest_receipt import LatestReceipt
from seapost.model.outcome import ErrorCode, Retryable

Presence = bool | Retryable | None
"""Whether the consumer has the receipt. `Retryable` if it cannot be asked now, and None if it has no such read."""

ReceiptLookup = Callable[[LatestReceipt, float], Awaitable[Presence]]
"""Takes a receipt and a timeout in seconds. A transport offers one as its attribute `has_receipt`."""

ReceiptReader = Callable[[bytes], Awaitable[bytes]]
"""The consumer's side: takes the body of a read request and returns the body of its result."""

UNANSWERED: Final = Retryable(ErrorCode.DEFERRED, "receipt_check_failed", reached=False)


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
    except (KeyError, TypeError, ValueError):
        return None


def local_lookup(read: ReceiptReader) -> ReceiptLookup:
    """The lookup for an inbox in this process."""

    async def has_receipt(receipt: LatestReceipt, _timeout_seconds: float) -> Presence:
        return presence_in(await read(orjson.dumps(read_request(receipt))))

    return has_receipt
