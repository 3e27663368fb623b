"""Evaluates leased catch-up work items with batched reads of metering, and builds their documents. Writes nothing.

| Target input | Validation purpose and operation | Answer | Outcome |
|---|---|---|---|
| already evaluated | `billing_catch_up_fence`, the work item's | current | `CaughtUp` (CAT-20) |
| newer | `post_finalization_transition`, this revision's | current | `Rebased` (CAT-19) |
| either | | conflicting | `Blocked`, with metering's conflict fact (CAT-12) |
| either | | superseded, not found, unreadable | `Later` |
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import TYPE_CHECKING, Any, Final

from oceanway.contracts.facts.metering import CurrentValidationReceipt
from oceanway.contracts.facts.settlement import (
    SettlementEconomicIdentity,
    SettlementInputConflictFact,
    SettlementInputSnapshot,
)
from oceanway.contracts.identity import det, quad_fields
from oceanway.contracts.money import LIMIT
from oceanway.contracts.reads import ReadOperation
from oceanway.contracts.reads_metering import (
    READ_SETTLEMENT_INPUT_FOR_BILLING,
    VALIDATE_FOR_CATCH_UP_FENCE,
    VALIDATE_FOR_TRANSITION,
    SettlementConflict,
    SettlementInputCurrent,
    SettlementInputFound,
    SettlementInputQuestion,
    SettlementInputValidation,
    SettlementInputValidationAnswer,
)
from oceanway.contracts.works.catch_up import (
    BillingSettlementCatchUpWork,
    BillingSettlementCatchUpWorkAttemptBlocked,
    CauseSettlementInputOwnerConflict,
)
from oceanway.pipeline.billing.catch_up.documents import (
    DIMENSION_FIELDS,
    SUBJECT,
    Attempt,
    caught_up_finish,
    present,
    rebased_finish,
    successor_work,
)
from oceanway.pipeline.billing.catch_up.watermark import QUINT
from oceanway.pipeline.billing.ledger import price_of
from oceanway.pipeline.billing.store_settlement import ClaimedRow, Evaluated
from oceanway.pipeline.billing.transitions.documents import Dimension, Validation, transition_step, validation_for
from oceanway.pipeline.billing.transitions.evaluate import evaluate
from oceanway.pipeline.reads.errors import OwnerUnreadable
from oceanway.pipeline.works.loop import Later

if TYPE_CHECKING:
    from oceanway.pipeline.reads.client import Reader

_IDENTITY: Final = (*SUBJECT.values(), *DIMENSION_FIELDS.values())


@dataclass(frozen=True, slots=True)
class LeasedWork:
    """A leased catch-up work item.

    Attributes:
        dimension: its state at the time of the claim; the commit checks it again.
        validation: the validation for an evaluation from this state.
    """

    attempt: Attempt
    fence_revision: int
    dimension: Dimension
    validation: Validation
    unit_price: Decimal | None
    available: Decimal

    @classmethod
    def of(cls, row: ClaimedRow) -> LeasedWork:
        """Parse a claimed row."""
        work = BillingSettlementCatchUpWork.decode(row.work)
        economic = SettlementEconomicIdentity.decode(dict(row.economic_identity))
        identity = {name: getattr(work, name) for name in _IDENTITY}
        dimension = Dimension.of(row.dimension, identity, economic)
        return cls(
            attempt=Attempt(work, row.attempt_number, row.fencing_token),
            fence_revision=row.fence_revision,
            dimension=dimension,
            validation=validation_for(dimension, work.basis.target_input),
            unit_price=None if row.unit_price is None else Decimal(row.unit_price),
            available=Decimal(row.available),
        )

    @property
    def work_ref(self) -> str:
        """The work item's reference."""
        return self.attempt.work.billing_settlement_catch_up_work_ref

    @property
    def is_evaluated(self) -> bool:
        """Whether the dimension's amounts were already computed from the target input."""
        target = self.attempt.work.basis.target_input
        return self.dimension.last_evaluated == present(target).to_json()


@dataclass(frozen=True, slots=True)
class CaughtUp:
    """Metering confirmed that the evaluated input is current (TX-31)."""

    work: LeasedWork
    finish: bytes
    receipt: bytes

    @property
    def fencing_token(self) -> int:
        """The lease's fencing token."""
        return self.work.attempt.fencing_token

    @property
    def expected_revision(self) -> int:
        """The catch-up fence's revision."""
        return self.work.fence_revision


@dataclass(frozen=True, slots=True)
class Rebased:
    """The target input was evaluated; a successor work item will verify it (TX-11, TX-30)."""

    work: LeasedWork
    evaluated: Evaluated


@dataclass(frozen=True, slots=True)
class Blocked:
    """Metering reports a conflict about the input (TX-29)."""

    work: LeasedWork
    conflict: bytes
    blocked: bytes


Outcome = CaughtUp | Rebased | Blocked
Ending = Outcome | Later[LeasedWork]


class Evaluator:
    """Evaluates catch-up work items."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader

    def evaluate(self, works: Sequence[LeasedWork], now: str) -> list[Ending]:
        """Return one result for each work item, in any order. `now` dates the documents."""
        evaluated = [work for work in works if work.is_evaluated]
        others = [work for work in works if not work.is_evaluated]
        return [*self._verify(evaluated, now), *self._apply(others, now)]

    def _verify(self, works: Sequence[LeasedWork], now: str) -> Iterable[Ending]:
        questions = [_validation(work, work.attempt.work.billing_catch_up_validation_operation_id) for work in works]
        for work, answer in self._ask(VALIDATE_FOR_CATCH_UP_FENCE, works, questions):
            operation = work.attempt.work.billing_catch_up_validation_operation_id
            receipt = _current(work, answer, "billing_catch_up_fence", operation, now)
            if isinstance(receipt, Later | Blocked):
                yield receipt
                continue
            finish = caught_up_finish(work.attempt, receipt.quad(), now)
            yield CaughtUp(work, finish.canonical(), receipt.canonical())

    def _apply(self, works: Sequence[LeasedWork], now: str) -> Iterable[Ending]:
        endings: list[Ending] = []
        current: list[tuple[LeasedWork, CurrentValidationReceipt]] = []
        questions = [_validation(work, work.validation.operation_id) for work in works]
        for work, answer in self._ask(VALIDATE_FOR_TRANSITION, works, questions):
            receipt = _current(work, answer, "post_finalization_transition", work.validation.operation_id, now)
            if isinstance(receipt, Later | Blocked):
                endings.append(receipt)
            else:
                current.append((work, receipt))
        inputs = [_question(work) for work, _ in current]
        leased = [work for work, _ in current]
        answers = self._ask(READ_SETTLEMENT_INPUT_FOR_BILLING, leased, inputs)
        for (_, receipt), (work, answer) in zip(current, answers, strict=True):
            found = None if isinstance(answer, Later) else answer.answer
            if not isinstance(found, SettlementInputFound) or not _is_asked(work, found.snapshot):
                endings.append(Later(work, answer.reason if isinstance(answer, Later) else "input_not_found"))
            elif work.unit_price is None and found.snapshot.quantity != "0":
                endings.append(Later(work, "price_missing"))
            else:
                endings.append(_rebased(work, work.unit_price or Decimal(0), found.snapshot, receipt, now))
        return endings

    def _ask(
        self, operation: ReadOperation[Any, Any], works: Sequence[LeasedWork], questions: Sequence[Any]
    ) -> list[tuple[LeasedWork, Any]]:
        """Pair each work item with its answer, or with `Later` if the owner is down."""
        if not works:
            return []
        try:
            answers: list[Any] = self._reader.call(operation, questions)
        except OwnerUnreadable as error:
            if not error.is_outage:
                raise
            answers = [Later(work, "owner_unreadable") for work in works]
        return list(zip(works, answers, strict=True))


def _current(
    work: LeasedWork,
    answer: SettlementInputValidationAnswer | Later[LeasedWork],
    purpose: str,
    operation_id: str,
    now: str,
) -> CurrentValidationReceipt | Later[LeasedWork] | Blocked:
    """Return the receipt if it matches the purpose, operation and input, or else the work item's outcome."""
    if isinstance(answer, Later):
        return answer
    match answer.answer:
        case SettlementInputCurrent(receipt=receipt):
            target = work.attempt.work.basis.target_input
            validated = receipt.validated_quint
            stated = (
                receipt.purpose,
                receipt.validation_operation_id,
                getattr(receipt.subject, "settlement_dimension_id", None),
                (
                    validated.ref,
                    validated.schema_version,
                    validated.digest_algorithm_version,
                    validated.digest,
                    validated.state_version,
                ),
            )
            wanted = tuple(getattr(target, name) for name in QUINT.values())
            if stated != (purpose, operation_id, work.dimension.dimension_id, wanted):
                return Later(work, "receipt_differs")
            return receipt
        case SettlementConflict(conflict_fact=fact):
            return _blocked(work, fact, now)
        case other:
            return Later(work, f"input_{other.result}")


def _blocked(work: LeasedWork, fact: SettlementInputConflictFact, now: str) -> Blocked | Later[LeasedWork]:
    if fact.settlement_dimension_id != work.dimension.dimension_id:
        return Later(work, "conflict_differs")
    attempt = work.attempt
    blocked = BillingSettlementCatchUpWorkAttemptBlocked.assemble(
        billing_settlement_catch_up_work_attempt_blocked_ref=det(
            "billing_settlement_catch_up_work_attempt_blocked", work.work_ref, attempt.attempt_number
        ),
        **attempt.fields(),
        blocking_cause=CauseSettlementInputOwnerConflict(**quad_fields("settlement_input_conflict_fact", fact.quad())),
        blocked_at=now,
    )
    return Blocked(work, fact.canonical(), blocked.canonical())


def _rebased(
    work: LeasedWork,
    unit_price: Decimal,
    snapshot: SettlementInputSnapshot,
    receipt: CurrentValidationReceipt,
    now: str,
) -> Rebased | Later[LeasedWork]:
    """Evaluate the input, and build the successor work item that will verify it (CAT-19)."""
    dimension, attempt = work.dimension, work.attempt
    target = price_of(Decimal(snapshot.quantity), unit_price)
    if target >= LIMIT:
        return Later(work, "amount_out_of_range")
    change = evaluate(dimension.money, target, work.available)
    step = None if change is None else transition_step(dimension, change, work.validation, receipt, now=now)
    revision = dimension.revision if step is None else dimension.revision + 1
    successor = successor_work(attempt.work, state_revision=revision, created_at=now)
    finish = rebased_finish(attempt, successor, now, is_changed=step is not None)
    return Rebased(
        work,
        Evaluated(
            finish=finish.canonical(),
            successor=successor.canonical(),
            receipt=receipt.canonical(),
            fencing_token=attempt.fencing_token,
            expected_revision=work.fence_revision,
            expected_state_revision=dimension.revision,
            transition=None if step is None else step.transition.canonical(),
            consumption=None if step is None else step.consumption.canonical(),
            exposure=None if step is None or step.exposure is None else step.exposure.canonical(),
            envelopes=() if step is None else step.envelopes,
        ),
    )


def _validation(work: LeasedWork, operation_id: str) -> SettlementInputValidation:
    return SettlementInputValidation(**_asked(work), validation_operation_id=operation_id)


def _question(work: LeasedWork) -> SettlementInputQuestion:
    return SettlementInputQuestion(**_asked(work), operation_id=work.validation.operation_id)


def _asked(work: LeasedWork) -> dict[str, Any]:
    """Return the dimension and input fields that all requests share."""
    order = work.attempt.work
    return {
        **{name: getattr(order, name) for name in _IDENTITY},
        "settlement_dimension_id": order.settlement_dimension_id,
        **{name: getattr(order.basis.target_input, name) for name in QUINT.values()},
    }


def _is_asked(work: LeasedWork, snapshot: SettlementInputSnapshot) -> bool:
    """Whether a snapshot is the work item's target, with the same dimension and economic identity."""
    target = work.attempt.work.basis.target_input
    return all(getattr(snapshot, name) == getattr(target, name) for name in QUINT.values()) and all(
        getattr(snapshot, name) == value for name, value in work.dimension.identity.items()
    )
