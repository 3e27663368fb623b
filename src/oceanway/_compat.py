"""Keeps the released names of moved modules and renamed objects working."""

from typing import Final

from seapost._compat import alias_modules

MODULES: Final = {
    "oceanway.billing.catch_up.decide": "oceanway.billing.catch_up.watermark",
    "oceanway.billing.catch_up.evaluating": "oceanway.billing.catch_up.evaluator",
    "oceanway.billing.catch_up.works": "oceanway.billing.catch_up.documents",
    "oceanway.billing.finalization.deciding": "oceanway.billing.finalization.evaluator",
    "oceanway.demo.processes": "seapost.harness",
}

alias_modules(MODULES)
