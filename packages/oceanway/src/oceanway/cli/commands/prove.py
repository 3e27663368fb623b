"""`oceanway prove`: checks that metering's settlement inputs have reached billing, in each database separately."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.layout import Kind, process_of
from oceanway.installation.settings import Settings, load_settings
from seapost.internal import Output, RoleTimeouts, SessionOptions, Table, connect, part_dsn

if TYPE_CHECKING:
    from oceanway.pipeline.billing.store_chain import BillingChain
    from oceanway.pipeline.metering.store_chain import MeteringChain
    from oceanway.upkeep.receipts import ReceiptCheck
    from oceanway.upkeep.windows import WindowCheck

PROVING: Final = RoleTimeouts(60.0, 5.0, 60.0)
"""A proof reads every delivery and receipt once."""


def prove(
    config: ConfigOption = None,
    as_json: JsonOption = False,
    receipts: Annotated[
        bool, typer.Option("--receipts", help="Also read back every receipt of the read model from `serve operations`.")
    ] = False,
) -> ExitCode:
    """Verify that billing has received and processed all metered usage.

    Checks deliveries in metering, and receipts, settlement state and work items in billing. The two databases are
    checked independently, each at its own point in time. Also checks every call against its spending window, and every
    window against the ledger. Exits with 7 if anything is incomplete or wrong.
    """
    from oceanway.pipeline.billing.store_chain import settlement_chain as of_billing  # noqa: PLC0415 - for this command alone
    from oceanway.pipeline.metering.store_chain import settlement_chain as of_metering  # noqa: PLC0415 - as above
    from oceanway.upkeep.windows import check_windows  # noqa: PLC0415 - as above

    settings = load_settings(config)
    found: dict[str, MeteringChain | BillingChain | WindowCheck] = {
        "metering": _looked(settings, "metering", of_metering),
        "billing": _looked(settings, "billing", of_billing),
        "api": _looked(settings, "billing", check_windows),
    }
    document: dict[str, dict[str, Any]] = {
        owner: {**proof._asdict(), "complete": proof.is_complete} for owner, proof in found.items()
    }
    rows = [(owner, name, count) for owner, proof in found.items() for name, count in _counts(proof)]
    checks = _receipts(settings) if receipts else {}
    for producer, check in checks.items():
        document.setdefault("receipts", {})[producer] = asdict(check)
        rows += [(producer, "receipts read back", check.checked), (producer, "receipts failed", check.failed)]
        rows += [(producer, f"receipt of {event}", problem) for event, problem in check.examples.items()]
    Output(as_json=as_json).emit(document, Table(("service", "check", "count"), rows))
    is_proven = all(proof.is_complete for proof in found.values()) and not any(one.failed for one in checks.values())
    return ExitCode.DONE if is_proven else ExitCode.CHECK_FAILED


def _receipts(settings: Settings) -> dict[str, ReceiptCheck]:
    from oceanway.installation.keys import load_signer  # noqa: PLC0415 - for this option alone
    from oceanway.pipeline.reads.http import HttpReader  # noqa: PLC0415 - as above
    from oceanway.upkeep.receipts import PRODUCERS, check_receipts  # noqa: PLC0415 - as above

    checks: dict[str, ReceiptCheck] = {}
    for producer in PRODUCERS:
        workload = process_of(Kind.DISPATCH, producer.value).workload
        signer = load_signer(settings.trust.source, workload, issuer=settings.trust.issuer)
        with HttpReader(settings.owners, signer=signer) as reader:
            checks[producer.value] = check_receipts(settings, producer, reader)
    return checks


def _looked(settings: Settings, owner: str, look: Any) -> Any:  # noqa: ANN401 - the caller knows both types

    dsn = part_dsn(settings.process_dsn(process_of(Kind.AUDIT, owner)), "prove", program="oceanway")
    with connect(dsn, SessionOptions(PROVING), autocommit=True) as connection:
        return look(connection)


def _counts(proof: MeteringChain | BillingChain | WindowCheck) -> list[tuple[str, object]]:
    named = [(name.replace("_", " "), count) for name, count in proof._asdict().items()]
    return [*named, ("complete", "yes" if proof.is_complete else "no")]
