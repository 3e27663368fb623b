"""The reads that billing serves for finalized dimensions: exposure chains and catch-up receipts (REF-44, RCP-57).

Each request states the complete identity that the caller expects. Any mismatch is answered as `conflicting`, without
stored data. Records cannot be listed, and there is no read of the latest one (SEC-08).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from oceanway.contracts.facts.transitions import (
    LateSettlementCommandResult,
    LateSettlementExposure,
    SettlementTransition,
)
from oceanway.contracts.identity import quad_of
from oceanway.contracts.reads import Conflicting, NotFound
from oceanway.contracts.reads_billing import (
    READ_BILLING_SETTLEMENT_CATCH_UP_CONSUMER_RECEIPT,
    READ_LATE_SETTLEMENT_EXPOSURE_CHAIN_FOR_OPERATIONS,
    CatchUpReceiptAnswer,
    CatchUpReceiptFound,
    CatchUpReceiptQuestion,
    ExposureChainAnswer,
    ExposureChainFound,
    ExposureChainQuestion,
    StepLateCommandResult,
    StepTransition,
)
from oceanway.contracts.receipts.catch_up import BillingSettlementCatchUpConsumerReceipt
from oceanway.pipeline.billing import store_settlement as store
from oceanway.pipeline.billing.catch_up.consumer import build_receipt_inbox
from oceanway.pipeline.billing.catch_up.documents import DIMENSION_FIELDS, SUBJECT
from oceanway.pipeline.billing.catch_up.watermark import QUINT
from oceanway.pipeline.billing.store_settlement import ChainLink
from seapost import read_decided
from seapost.internal import durable_read

if TYPE_CHECKING:
    from oceanway.pipeline.reads.call import Caller
    from oceanway.pipeline.reads.server import Serving
    from seapost.internal import SyncPool

_IDENTITY: Final = (*SUBJECT.values(), *DIMENSION_FIELDS.values(), "settlement_economic_identity")


def register(serving: Serving, pool: SyncPool) -> None:
    """Serve billing's reads about dimensions from this database."""
    reads = SettlementReads(pool)
    serving.register(READ_LATE_SETTLEMENT_EXPOSURE_CHAIN_FOR_OPERATIONS, reads.chains)
    serving.register(READ_BILLING_SETTLEMENT_CATCH_UP_CONSUMER_RECEIPT, reads.receipts)


class SettlementReads:
    """Answers batches of requests."""

    def __init__(self, pool: SyncPool) -> None:
        self._pool = pool
        self._inbox = build_receipt_inbox()

    def chains(self, caller: Caller, asked: Sequence[ExposureChainQuestion]) -> list[ExposureChainAnswer]:
        """Read the revisions of a dimension that opened or closed an exposure (CASE-29)."""
        _ = caller
        with durable_read(self._pool) as connection:
            links = store.read_chains(
                connection, [(one.dimension_id, one.from_revision, one.to_revision) for one in asked]
            )
        found: dict[int, list[ChainLink]] = {}
        for link in links:
            found.setdefault(link.question, []).append(link)
        return [
            ExposureChainAnswer(answer=_chain(one, found.get(position, [])))
            for position, one in enumerate(asked, start=1)
        ]

    def receipts(self, caller: Caller, asked: Sequence[CatchUpReceiptQuestion]) -> list[CatchUpReceiptAnswer]:
        """Read the catch-up consumer's receipts by event (RCP-57)."""
        _ = caller
        with durable_read(self._pool) as connection:
            found = [
                read_decided(
                    connection,
                    self._inbox,
                    quad=quad_of(one, "billing_settlement_catch_up_consumer_receipt"),
                    event_id=one.event_id,
                    event_digest=one.event_envelope_sha256,
                )
                for one in asked
            ]
        return [CatchUpReceiptAnswer(answer=_receipt(one, it)) for one, it in zip(asked, found, strict=True)]


def _chain(asked: ExposureChainQuestion, links: Sequence[ChainLink]) -> ExposureChainFound | NotFound | Conflicting:
    """Return the chain only if every step belongs to this dimension and the last one is the requested fact."""
    if not links or len(links) != asked.to_revision - asked.from_revision:
        return NotFound()
    steps = [_step(link) for link in links]
    last = steps[-1]
    if last.kind != asked.owner_fact.kind or last.step()[3] != quad_of(asked.owner_fact, last.kind):
        return Conflicting()
    exposures = [one.exposure for one in steps]
    if exposures[-1] is None or exposures[-1].case_ref != asked.case_ref:
        return Conflicting()
    facts = [one.transition if isinstance(one, StepTransition) else one.command_result for one in steps]
    if any(getattr(fact, name) != getattr(asked, name) for fact in facts for name in _IDENTITY):
        return Conflicting()
    return ExposureChainFound(chain_count=len(steps), chain=steps)


def _step(link: ChainLink) -> StepTransition | StepLateCommandResult:
    exposure = None if link.exposure is None else LateSettlementExposure.decode(link.exposure)
    if link.fact_kind == "transition":
        return StepTransition(transition=SettlementTransition.decode(link.document), exposure=exposure)
    assert exposure is not None  # noqa: S101 - a late result has closed an exposure
    return StepLateCommandResult(command_result=LateSettlementCommandResult.decode(link.document), exposure=exposure)


def _receipt(
    asked: CatchUpReceiptQuestion,
    found: Any,  # noqa: ANN401 - a receipt, a conflict or nothing
) -> CatchUpReceiptFound | NotFound | Conflicting:
    if found is None:
        return NotFound()
    if not isinstance(found, BillingSettlementCatchUpConsumerReceipt):
        return Conflicting()
    names = (
        *_IDENTITY,
        "event_id",
        "event_type",
        "event_schema_version",
        "event_envelope_digest_algorithm_version",
        "event_envelope_sha256",
    )
    is_same = found.quad() == quad_of(asked, "billing_settlement_catch_up_consumer_receipt")
    is_same = is_same and all(getattr(found, name) == getattr(asked, name) for name in names)
    is_same = is_same and all(
        getattr(found.event_settlement_input, name) == getattr(asked, name) for name in QUINT.values()
    )
    return CatchUpReceiptFound(receipt=found) if is_same else Conflicting()
