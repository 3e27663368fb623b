"""Imported by the fork server: loads once what every OceanWay process needs."""

import gc

from oceanway.cli import main
from oceanway.contracts.base import Contract
from oceanway.pipeline.billing import consumers
from oceanway.pipeline.billing.catch_up import worker as catch_up
from oceanway.pipeline.billing.finalization import worker as finalization
from oceanway.pipeline.metering import consumer, worker
from oceanway.pipeline.operations import projector
from oceanway.runtime import hosting
from oceanway.runtime.composition import receipts, release
from seapost.internal import create_app

MODULES = (catch_up, consumer, consumers, finalization, hosting, main, projector, create_app, worker)


def _prepare() -> None:
    """Load everything once. Create no thread, connection or random state, because forks would share it."""
    _ = (release(), receipts(), main.program())
    for contract in _below(Contract):
        contract.model_rebuild()  # otherwise each process would build the model at its first use
    gc.collect()
    gc.freeze()


def _below(kind: type[Contract]) -> set[type[Contract]]:
    return {found for one in kind.__subclasses__() for found in (one, *_below(one))}


_prepare()
