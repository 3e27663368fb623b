"""A simulated operator, who closes the cases in the operations view through the full chain of decisions.

For a finalization case, it repairs the owning service and then resolves the case. Sometimes it resolves first, which
opens the case's next generation, and repairs afterwards. A late case is charged, waived, left open, or settled by the
provider retracting its correction.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Final, Literal

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from psycopg import Connection

from oceanway.contracts.errors import OwnerConflict, Stale
from oceanway.contracts.facts.resolution import InvestigationEvidenceReference
from oceanway.demo import store_day
from oceanway.demo.plan import Statement
from oceanway.demo.staging import Staged, StagedRun, now
from oceanway.demo.waves import Sessions, statement_of
from oceanway.pipeline.billing.late_commands.command import LateCommand, apply_late_command
from oceanway.pipeline.billing.resolution.command import ResolutionCommand, apply_resolution
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.gateway import transactions as gateway
from oceanway.pipeline.metering import conflicts as metering
from oceanway.pipeline.operations import commands, commands_late

if TYPE_CHECKING:
    from oceanway.demo.ledger import LedgerWriter

GATEWAY_WORKLOAD: Final = "drive.operations"
"""The admin command gateway: the workload that submits the commands, and to which every grant is bound."""
ASKS: Final = "workforce:asks"
APPROVES: Final = "workforce:approves"

LateDeed = Literal["charge", "waive", "revise", "leave"]


@dataclass(slots=True)
class Operator:
    """Closes cases.

    Args:
        watch_core: a connection for reading only.
    """

    sessions: Sessions
    watch_core: Connection[Any]
    ledger: LedgerWriter
    runs: dict[str, StagedRun] = field(default_factory=dict[str, "StagedRun"])
    _attempts: dict[str, Staged] = field(default_factory=dict[str, "Staged"])
    _key: Ed25519PrivateKey = field(default_factory=Ed25519PrivateKey.generate)
    _left: set[str] = field(default_factory=set[str])

    def knows(self, run: StagedRun) -> None:
        """Register a run whose cases the operator may have to handle."""
        self.runs[run.run_id] = run
        self._attempts |= {attempt.plan.id: attempt for attempt in run.attempts}

    def step(self) -> int:
        """Close the open cases, except those planned to stay open; return how many were handled."""
        acted = sum(self._end(*case) for case in store_day.open_cases(self.watch_core))
        late = [case for case in store_day.open_late_cases(self.watch_core) if case not in self._left]
        return acted + sum(self._close(case) for case in late)

    def waits(self) -> bool:
        """Whether an open case still has to be handled."""
        late = set(store_day.open_late_cases(self.watch_core)) - self._left
        return bool(late or store_day.open_cases(self.watch_core))

    def _end(self, case_ref: str, run_id: str, generation: int) -> int:
        """Repair the owning service, unless this case is resolved prematurely, and resolve the case."""
        is_hasty = generation == 1 and _pick(case_ref, 3) == 0
        core, billing = self.sessions.core, self.sessions.billing
        try:
            with core.transaction():
                seen = commands.preview(core, case_ref)
                if not is_hasty:
                    self._repair(run_id, seen.reason)
                reference = InvestigationEvidenceReference(
                    reference_type="investigation", reference_schema_version="1", reference=f"ticket-{run_id}"
                )
                commands.request_resolution(core, case_ref, actor=ASKS, references=[reference])
                commands.approve(core, case_ref, approver=APPROVES, seen=seen.decision)
                commands.prepare_candidate(core, case_ref)
                commands.decide(core, case_ref, verdict="granted")
                granted = commands.mint_grant(core, case_ref, key=self._key, bound_workload=GATEWAY_WORKLOAD)
            with billing.transaction():
                apply_resolution(
                    billing,
                    ResolutionCommand(granted.request, granted.candidate, granted.decision, granted.token),
                    caller=GATEWAY_WORKLOAD,
                    grant_keys=[self._key.public_key()],
                )
        except Stale:
            return 0  # already resolved, or the operations view is behind
        return 1

    def _repair(self, run_id: str, reason: str) -> None:
        if reason == "execution_conflict":
            with self.sessions.execution.transaction():
                execution.repair_finalization(self.sessions.execution, run_id)
        else:
            with self.sessions.metering.transaction():
                metering.repair(self.sessions.metering, self.runs[run_id].first_dimension)

    def _close(self, case_ref: str) -> int:
        deed: LateDeed = ("charge", "waive", "revise", "leave")[_pick(case_ref, 4)]
        match deed:
            case "leave":
                self._left.add(case_ref)
                return 0
            case "revise":
                return self._take_back(case_ref)
            case "charge" | "waive":
                return self._command(case_ref, deed)

    def _command(self, case_ref: str, action: Literal["charge", "waive"]) -> int:
        core, billing = self.sessions.core, self.sessions.billing
        try:
            with core.transaction():
                commands_late.request_command(core, case_ref, action=action, actor=ASKS)
                commands_late.approve(core, case_ref, approver=APPROVES)
                granted = commands_late.mint_grant(core, case_ref, key=self._key, bound_workload=GATEWAY_WORKLOAD)
            self.ledger.command(case_ref, action)
            with billing.transaction():
                apply_late_command(
                    billing,
                    LateCommand(granted.command, granted.token),
                    caller=GATEWAY_WORKLOAD,
                    keys=[self._key.public_key()],
                )
        except Stale, OwnerConflict:  # billing charges a case itself once the balance covers it
            return 0
        return 1

    def _take_back(self, case_ref: str) -> int:
        """Have the provider report again the usage that was billed."""
        try:
            with self.sessions.core.transaction():
                event = commands_late.preview(self.sessions.core, case_ref).event
        except Stale:
            return 0
        self._left.add(case_ref)
        attempt = self._attempts[event.execution_attempt_id]
        charge = next(one for one in self.runs[event.run_id].plan.charges if one.key == event.charge_dimension_key)
        chain = attempt.plan.usage(charge)
        assert chain is not None  # noqa: S101 - what was charged was used
        before = chain.early[-1].value or "0"
        self.ledger.revisions([(attempt.plan.id, charge.key, before)])
        with self.sessions.gateway.transaction():
            number = len(chain.early) + len(chain.late) + 1
            said = statement_of(attempt, chain, Statement("available", before), number)
            gateway.advance_availability(self.sessions.gateway, [said], recorded_at=now())
        return 1


def _pick(label: str, among: int) -> int:
    """A deterministic choice derived from a label."""
    return sha256(label.encode()).digest()[0] % among
