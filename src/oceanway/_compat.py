"""Keeps the released names of moved modules and renamed objects working."""

from __future__ import annotations

import pkgutil
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Final

from seapost._compat import alias_modules

if TYPE_CHECKING:
    from importlib.resources.abc import Traversable

    from seapost.database import SqlTree


def _tree(service: str, root: Traversable | None = None) -> SqlTree:
    tree: SqlTree = pkgutil.resolve_name("oceanway.installation.schemas:owner_tree")(service)
    return tree if root is None else replace(tree, root=root)


_SCHEMAS: Final = {
    one: {"SCHEMA": one, "OWNER": f"oceanway_{one}_owner", f"{one}_tree": partial(_tree, one)}
    for one in ("billing", "core", "execution", "gateway", "metering", "operations")
}
"""The contents of each service's `schema` module."""
SCHEMAS: Final = SimpleNamespace(**{one: SimpleNamespace(**names) for one, names in _SCHEMAS.items()})

MODULES: Final = {
    "oceanway.billing.catch_up.decide": "oceanway.billing.catch_up.watermark",
    "oceanway.billing.catch_up.evaluating": "oceanway.billing.catch_up.evaluator",
    "oceanway.billing.catch_up.works": "oceanway.billing.catch_up.documents",
    "oceanway.billing.finalization.deciding": "oceanway.billing.finalization.evaluator",
    "oceanway.demo.processes": "seapost.harness",
}

NAMES: Final = {
    **{
        f"oceanway.{one}.schema": {name: f"oceanway._compat:SCHEMAS.{one}.{name}" for name in names}
        for one, names in _SCHEMAS.items()
    },
    "oceanway.api.accounts": {
        name: f"oceanway.api.prices:{name}" for name in ("list_price_books", "publish_prices", "read_price_book")
    },
    "oceanway.api.schema": {"api_tree": "oceanway.installation.schemas:api_tree"},
    "oceanway.billing.catch_up.worker": {"build_runner": "CatchUpRunner"},
    "oceanway.billing.finalization.evaluator": {
        "Closing": "Finalized",
        "Decider": "Evaluator",
        "Finishing": "AwaitingEvent",
        "Requiring": "CaseRequired",
    },
    "oceanway.billing.finalization.worker": {"build_runner": "FinalizationRunner"},
    "oceanway.cli.commands.usage": {"statement": "oceanway.cli.commands.accounts:statement"},
    "oceanway.metering.eligibility": {"judge_fact": "decide_from_fact", "judge_usage": "decide_from_usage"},
    "oceanway.metering.outcomes": {"Later": "Unavailable"},
    "oceanway.metering.provider_cost": {"judge": "decide"},
    "oceanway.metering.store": {"Backoff": "oceanway.works.loop:Backoff"},
    "oceanway.operations.chain": {"moment_of": "time_or_now"},
    "oceanway.operations.store_queries": {"sense": "check_view"},
}

alias_modules(MODULES, NAMES)
