"""Checks a producer's acknowledgements against the receipts that operations holds now (RCP-08)."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final
from uuid import UUID

from oceanway.contracts.identity import quad_of
from oceanway.contracts.reads import EventBinding
from oceanway.contracts.reads_operations import (
    READ_OPERATIONS_PROJECTION_APPLIED_RECEIPT,
    ProjectionReceiptAnswer,
    ProjectionReceiptFound,
    ProjectionReceiptQuestion,
)
from oceanway.installation.layout import Database, Kind
from oceanway.upkeep import store

if TYPE_CHECKING:
    from oceanway.installation.settings import Settings
    from oceanway.pipeline.reads.client import Reader

PRODUCERS: Final = (Database.CORE, Database.BILLING)
PAGE_SIZE: Final = 200
EXAMPLES_MAX: Final = 20
_TARGET: Final = (*EventBinding.model_fields, "destination", "consumer_name", "projection_name", "projection_version")


@dataclass(slots=True)
class ReceiptCheck:
    """How many receipts were checked and failed; `examples` gives `not_found` or `conflicting` by event ID."""

    checked: int = 0
    failed: int = 0
    examples: dict[str, str] = field(default_factory=dict[str, str])


def check_receipts(settings: Settings, producer: Database, reader: Reader) -> ReceiptCheck:
    """Read back the receipt of every acknowledged delivery; `reader` must sign as the producer's dispatcher."""
    check, after = ReceiptCheck(), str(UUID(int=0))
    with store.session(settings, Kind.AUDIT, producer) as connection:
        while rows := store.acknowledged(connection, after, PAGE_SIZE):
            questions = [ProjectionReceiptQuestion(**row) for row in rows]
            answers = reader.call(READ_OPERATIONS_PROJECTION_APPLIED_RECEIPT, questions)
            for question, answer in zip(questions, answers, strict=True):
                check.checked += 1
                if problem := _problem(question, answer):
                    check.failed += 1
                    if check.failed <= EXAMPLES_MAX:
                        check.examples[question.event_id] = problem
            after = questions[-1].event_id
    return check


def _problem(question: ProjectionReceiptQuestion, answer: ProjectionReceiptAnswer) -> str | None:
    if not isinstance(answer.answer, ProjectionReceiptFound):
        return answer.answer.result
    receipt = answer.answer.receipt  # decoding it recomputed its digest
    is_same = receipt.quad() == quad_of(question, "operations_projection_applied_receipt")
    return (
        None
        if is_same and all(getattr(receipt, name) == getattr(question, name) for name in _TARGET)
        else "conflicting"
    )
