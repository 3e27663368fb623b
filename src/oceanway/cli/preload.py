"""Imported by the fork server: loads once what every OceanWay process needs."""

from __future__ import annotations

import gc
from importlib import import_module
from typing import Final

from oceanway.cli import dispatching, serving, working
from oceanway.cli.composition import owner_tree, receipts, release
from oceanway.cli.main import run
from oceanway.contracts.base import Contract
from oceanway.installation.layout import DATABASE_OF

LATER: Final = (
    "oceanway.billing.catch_up.worker",
    "oceanway.billing.finalization.worker",
    "oceanway.metering.worker",
    "oceanway.cli.health",
    "seapost.server.receiver",
    "oceanway.billing.consumers",
    "oceanway.metering.consumer",
    "oceanway.operations.projector",
)
"""What the processes would import when they start."""


def _prepare() -> None:
    """Load everything once, and make nothing that a fork would share: no thread, no connection, no random state."""
    _ = (release(), receipts(), dispatching, run, serving, working)
    for owner in DATABASE_OF:
        _ = owner_tree(owner)
    for module in LATER:
        _ = import_module(module)
    for contract in _below(Contract):
        _ = contract.model_rebuild()  # or each process would complete for itself what it meets first
    _ = gc.collect()
    gc.freeze()


def _below(kind: type[Contract]) -> set[type[Contract]]:
    return {found for one in kind.__subclasses__() for found in (one, *_below(one))}


_prepare()
