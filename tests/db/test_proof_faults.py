"""No row that is dropped, doubled or altered passes a proof of completeness; what narrower looks miss is known."""

import random
from typing import Final, LiteralString, NamedTuple
from uuid import uuid4

import pytest

from seapost.projections.completeness import COMPLETE, Proof, ProofComparison, compare, prove
from seapost.projections.observations import Observation, accept
from tests.kit import accounts as kit
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel
from tests.kit.seeds import new_seed
from tests.kit.two_versions import onlooker, two_versions
from tests.proof.campaign import CONTROL_EVERY, campaign
from tests.proof.scene import complete_version

__all__ = ["onlooker", "two_versions"]

FAULTS: Final = 150
CURRENT: Final = "verified_current"
SECOND: Final = "where event_id = (select event_id from seapost.event where aggregate_revision = 2 limit 1)"
RECEIPT: Final = (
    "where consumer = 'account_view@accounts@2' and event_id ="
    " (select event_id from seapost.event where aggregate_revision = 2 limit 1)"
)


class Fault(NamedTuple):
    """A fault in the rows that `where` names, and whether the looks that read less notice it."""

    name: str
    statement: LiteralString
    where: LiteralString = ""
    prove_sees: bool = True
    status_sees: bool = True


FAULTS_BY_NAME: Final = (
    Fault(
        "revision of an event in the middle",
        "update seapost.event set aggregate_revision = 7",
        SECOND,
    ),
    Fault(
        "account of an event in the middle",
        "update seapost.event set aggregate_id = 'nobody'",
        SECOND,
    ),
    Fault(
        "a receipt that is no JSON",
        "update seapost.inbox_receipt set receipt_candidate = '\\xff00'",
        RECEIPT,
    ),
    Fault("a receipt's reference", "update seapost.inbox_receipt set receipt_ref = 'another'", RECEIPT),
    Fault(
        "a further field of a receipt",
        "update seapost.inbox_receipt set receipt_candidate ="
        " convert_to(replace(convert_from(receipt_candidate, 'UTF8'), '\"views\"', '\"other\"'), 'UTF8')",
        RECEIPT,
    ),
    Fault(
        "producer of an accepted event",
        "update seapost.accepted_event set producer = 'shop' where aggregate_revision = 1",
        prove_sees=False,
        status_sees=False,
    ),
    Fault(
        "producer of an aggregate",
        "update seapost.projection_aggregate set producer = 'port' where aggregate_id = 'harbour'",
        prove_sees=False,
    ),
    Fault(
        "an observation that is gone",
        "delete from seapost.accepted_observation where observation_id ="
        " (select observation_id from seapost.accepted_observation limit 1)",
    ),
    Fault(
        "an observation of another projection",
        "update seapost.accepted_observation set projection_name = 'other' where observation_id ="
        " (select observation_id from seapost.accepted_observation limit 1)",
    ),
    Fault(
        "a second receipt of an observation",
        "insert into seapost.observation_receipt select projection_name, projection_version, gen_random_uuid(),"
        " observation_digest, applied_at from seapost.observation_receipt limit 1",
    ),
    Fault("a table struck from the list", "delete from seapost.projection_table where table_name = 'balance_2'"),
    Fault(
        "an event's type, for another one that is folded",
        "update seapost.event set event_type = 'account.closed@1'",
        SECOND,
        prove_sees=False,
        status_sees=False,
    ),
    Fault(
        "when an event was appended",
        "update seapost.event set created_at = now()",
        SECOND,
        prove_sees=False,
        status_sees=False,
    ),
    Fault("a gap opened again", "update seapost.projection_gap set resolved_at = null"),
)


def plant(kernel: Kernel, statement: LiteralString) -> None:
    """Change rows past every trigger."""
    with kernel.connection.transaction():
        kernel.run("set local session_replication_role = replica")
        assert kernel.connection.execute(statement).rowcount >= 1


@pytest.mark.scenario(cases=5)
@pytest.mark.req("ORD-05", "ORD-12", "REF-52", "REF-53")
@pytest.mark.parametrize("fault", FAULTS_BY_NAME, ids=lambda fault: fault.name)
def test_a_fault_is_noticed_by_whoever_reads_as_much(database: TestDatabase, kernel: Kernel, fault: Fault) -> None:
    """A proof with `rehash` never says complete; the narrower looks notice what the documentation says."""
    kernel.append(kit.moved("gap", 2))
    assert not kit.rebuild(database, kit.accounts("2")).is_complete
    kernel.append(kit.moved("gap", 1))
    complete_version(database, kernel)
    plant(kernel, "insert into seapost.projection_support values ('accounts', '2', 'account.closed@1', '1')")
    plant(
        kernel, "update seapost.projection_version set declared_digest = seapost.completeness_declared('accounts', '2')"
    )
    assert _prove(kernel).is_complete
    assert _compare(kernel).snapshot_currency == CURRENT
    plant(kernel, f"{fault.statement} {fault.where}")
    assert (_compare(kernel).snapshot_currency != CURRENT) is fault.status_sees
    assert (_prove(kernel).result != COMPLETE) is fault.prove_sees
    proof = _prove(kernel, rehash=True)
    assert proof.result != COMPLETE
    assert proof.document["integrity"] == "failed" or proof.document["eventReceiptAntiJoin"] > 0


def _prove(kernel: Kernel, *, rehash: bool = False) -> Proof:
    return prove(kernel.connection, kit.accounts("2"), rehash=rehash)


def _compare(kernel: Kernel) -> ProofComparison:
    return compare(kernel.connection, kit.accounts("2"))


@pytest.mark.scenario
@pytest.mark.req("ORD-05", "ORD-12")
def test_no_random_fault_passes_a_proof(database: TestDatabase, kernel: Kernel) -> None:
    """Whatever row a proof stands on is dropped, doubled or altered in one column: it is noticed."""
    complete_version(database, kernel)
    assert _prove(kernel).is_complete
    seed = new_seed()
    tally = campaign(kernel.connection, random.Random(seed), FAULTS)
    assert (tally.planted.total(), tally.missed, tally.controls) == (FAULTS, {}, 1 + FAULTS // CONTROL_EVERY), (
        f"seed {seed}"
    )


@pytest.mark.req("ORD-05", "REF-52")
def test_what_is_gone_before_it_was_folded_is_missed(database: TestDatabase, kernel: Kernel) -> None:
    """Neither an event nor an observation can be made complete by losing it."""
    complete_version(database, kernel)
    late = Observation(uuid4(), kit.NAME, b"{}")
    assert accept(kernel.connection, late)
    plant(kernel, "delete from seapost.accepted_observation where envelope = '{}'")
    proof = _prove(kernel)
    assert (proof.result, proof.document["sources"][1]["state"]) == ("unknown", "altered")


@pytest.mark.req("ORD-05")
def test_an_event_that_is_gone_before_it_was_folded_is_missed(database: TestDatabase, kernel: Kernel) -> None:
    """Its delivery to the projection still stands for it."""
    complete_version(database, kernel)
    kernel.append(kit.moved("late", 1))
    plant(kernel, "delete from seapost.event where aggregate_id = 'late'")
    assert _prove(kernel).is_complete  # which does not read deliveries to other versions
    proof = _prove(kernel, rehash=True)
    assert (proof.result, proof.document["rehashed"]) == ("unknown", 1)


@pytest.mark.req("ORD-05")
def test_a_version_older_than_the_sums_is_proved_without_them(database: TestDatabase, kernel: Kernel) -> None:
    """Its receipts are said to be not counted, and what is compared otherwise still counts."""
    kernel.run("update seapost.projection_version set counts_receipts = false")
    complete_version(database, kernel)
    proof = _prove(kernel, rehash=True)
    assert (proof.result, proof.document["receipts"]["state"]) == (COMPLETE, "not_counted")
    kernel.run("update seapost.projection_version set counts_receipts = true")
    assert _prove(kernel).result == "unknown"


@pytest.mark.req("ORD-14")
@pytest.mark.parametrize("manifest", ["\\\\xff", "{}"])
def test_a_proof_that_was_altered_is_none(database: TestDatabase, kernel: Kernel, manifest: str) -> None:
    """A kept manifest that is no document, or says something else than its row, verifies nothing."""
    complete_version(database, kernel)
    assert _prove(kernel).is_complete
    with kernel.connection.transaction():
        kernel.run("set local session_replication_role = replica")
        kernel.run("update seapost.completeness_snapshot set manifest = %s::bytea", manifest)
    assert (_compare(kernel).verification_state, _compare(kernel).reason) == ("unverified", "no_completed_snapshot")
