"""The receipt that a dispatcher writes for a `publish_only` route."""

from seapost.contracts.ack import ack_bytes
from seapost.contracts.canonical import encode
from seapost.contracts.digest import ALGORITHM
from seapost.contracts.receipt_registry import PUBLISH_RECEIPT
from seapost.contracts.receipts import PublishReceipt
from seapost.model.delivery import Claim
from seapost.model.outcome import Acknowledged


def published(claim: Claim, reference: str) -> Acknowledged:
    """The outcome of an event that a broker has acknowledged. It completes only routes with `publish_only=True`."""
    receipt = PublishReceipt.assemble(
        destination=claim.destination,
        consumer_name=claim.member.consumer_name,
        event_id=str(claim.fence.event_id),
        event_type=claim.member.event_type,
        event_schema_version=claim.member.schema_version,
        event_envelope_digest_algorithm_version=ALGORITHM,
        event_envelope_sha256=claim.event_digest.hex(),
        publish_receipt_ref=reference,
        outcome="broker_acknowledged",
    )
    return Acknowledged(encode(receipt.to_json()), ack_bytes(PUBLISH_RECEIPT, receipt))
