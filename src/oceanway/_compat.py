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

NAMES: Final = {
    "oceanway.api.accounts": {
        name: f"oceanway.api.prices:{name}" for name in ("list_price_books", "publish_prices", "read_price_book")
    },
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
