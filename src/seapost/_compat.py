"""Keeps the released names of moved modules and renamed objects working.

The aliases are installed by an import hook, so no other module mentions an old name or imports a newer layer for one.
"""

from __future__ import annotations

import pkgutil
import sys
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Final

UUID_OID: Final = 2950


def _moved(old: str, new: str, names: str) -> dict[str, str]:
    return {f"seapost.{old}.{name}": f"seapost.{new}.{name}" for name in names.split()}


MODULES: Final = {
    **_moved("cli", "runtime", "settings databases monitor signals event_loop keys serving dispatching"),
    **_moved("cli", "runtime.cli", "output terminal program failures exit_codes options"),
    **_moved("inbox", "inbox.scheduling", "answers backlog pacing running scheduler workers"),
    **_moved("runtime", "runtime.operator", "audit redelivery"),
    **_moved("runtime", "runtime.settings", "layers loader"),
    **_moved("runtime.operating", "runtime.operator", "activity arguments connections diagnosis"),
    **_moved("runtime.operating", "runtime.operator", "history overview results search"),
    "seapost.cli.commands.redeliver": "seapost.cli.commands.start_redelivery",
    "seapost.cli.layers": "seapost.runtime.settings.layers",
    "seapost.cli.loading": "seapost.runtime.user_code",
    "seapost.cli.workers": "seapost.runtime.assembly",
    "seapost.database.cutting": "seapost.database.cancellation",
    **_moved("dispatcher", "dispatcher.webhooks", "endpoints gates"),
    "seapost.dispatcher.pulse": "seapost.dispatcher.liveness",
    "seapost.inbox.decided": "seapost.inbox.deciding_receipts",
    "seapost.inbox.received": "seapost.inbox.metadata",
    "seapost.model.aliases": "seapost._compat",
    "seapost.projections.feeding": "seapost.projections.batch_reader",
    "seapost.projections.fold": "seapost.projections.apply_batch",
    "seapost.projections.sense": "seapost.projections.semantic_check",
    "seapost.runtime.loading": "seapost.runtime.user_code",
    "seapost.runtime.maintenance_settings": "seapost.runtime.settings.maintenance",
    "seapost.runtime.operating": "seapost.runtime.operator",
    "seapost.runtime.workers": "seapost.runtime.assembly",
    "seapost.upkeep.bootstrap.judgement": "seapost.upkeep.bootstrap.validation",
    "seapost.upkeep.bootstrap.take_over": "seapost.upkeep.bootstrap.backfill",
}
"""Old module -> its present name."""

NAMES: Final = {
    "seapost.cli.commands.event": {"MASK": "seapost.runtime.masking:MASK"},
    "seapost.cli.commands.status": {"DEFECTS_SHOWN": "seapost.runtime.operator.overview:DEFECTS_MAX"},
    "seapost.contracts.envelope": {"whole": "to_envelope"},
    "seapost.contracts.envelope_text": {"Around": "EnvelopeFields", "around": "fields_of"},
    "seapost.database": {"Shipment": "SchemaBundle"},
    "seapost.database.cancellation": {"cut": "abort_connection", "cut_when_cancelled": "abort_on_cancel"},
    "seapost.database.doctor.finding": {"spoken": "format_value"},
    "seapost.database.doctor.snapshot": {"write_plainly": "pin_output_settings"},
    "seapost.database.installer.tree": {"Shipment": "SchemaBundle"},
    "seapost.dispatcher": {"Pulse": "LoopHeartbeat", "Turn": "LoopStatus"},
    "seapost.dispatcher.liveness": {"Pulse": "LoopHeartbeat", "Turn": "LoopStatus", "LoopHeartbeat.turn": "status"},
    "seapost.dispatcher.policy": {
        "GIVEN_BACK": "RELEASED",
        "Isolate": "QuarantineDecision",
        "Postpone": "RetryDecision",
        "accuses_consumer": "is_consumer_failure",
    },
    "seapost.projections": {"Sense": "CheckResult"},
    "seapost.projections.semantic_check": {"Sense": "CheckResult"},
    "seapost.runtime.cli.output": {"spoken": "format_value"},
    "seapost.runtime.deploy": {"migrate": "seapost.runtime.migration:migrate"},
    "seapost.runtime.operator": {"Operator": "seapost.runtime.operator.client:Operator"},
    "seapost.runtime.settings.layers": {
        name: f"seapost.runtime.settings.loader:{name}" for name in ("environment_layer", "file_layer", "merged")
    },
    "seapost.runtime.signals": {"StopOrders": "StopSignals", "stop_orders": "stop_signals"},
    "seapost.store.delivery": {"Isolation": "QuarantineRequest", "Postponement": "RetryRequest"},
    "seapost.store.inbox": {"meet": "lock_events"},
    "seapost.store.uuids": {
        "UUID_OID": "seapost._compat:UUID_OID",
        "UuidLoader": "psycopg.types.uuid:UUIDBinaryLoader",
    },
    "seapost.telemetry.catalog": {"SET_ASIDE": "LEGACY_QUARANTINED"},
    "seapost.upkeep.bootstrap.backfill": {
        "TakeOver": "Backfill",
        "TakeOverReport": "BackfillReport",
        "TakeOverSettings": "BackfillSettings",
        "apart": "without_conflicts",
    },
    "seapost.upkeep.bootstrap.validation": {"judge": "validate"},
}
"""Module -> old name -> present name, which is in the same module or class unless it is written `module:name`."""


class _MovedModule(Loader):
    """Makes the old and the new name refer to one module object."""

    def __init__(self, target: str) -> None:
        self._target = target

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self._target)


class _OldNames(Loader):
    """Runs a module with its own loader, then adds its old names. A module that was deleted has only those."""

    def __init__(self, loader: Loader | None, names: Mapping[str, str]) -> None:
        self._loader = loader
        self._names = names

    def exec_module(self, module: ModuleType) -> None:
        if self._loader is not None and module.__spec__ is not None:
            module.__spec__.loader = module.__loader__ = self._loader
            self._loader.exec_module(module)
        for old, new in self._names.items():
            owner, _, member = old.rpartition(".")
            if owner:
                setattr(getattr(module, owner), member, getattr(getattr(module, owner), new))
        lazy_getattr = vars(module).get("__getattr__")

        def find(name: str) -> object:
            if (new := self._names.get(name)) is not None:
                return pkgutil.resolve_name(new) if ":" in new else getattr(module, new)
            if lazy_getattr is not None:
                return lazy_getattr(name)
            raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

        vars(module)["__getattr__"] = find


class _Aliases(MetaPathFinder):
    def __init__(self, modules: Mapping[str, str], names: Mapping[str, Mapping[str, str]]) -> None:
        self._modules = modules
        self._names = names

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname in self._modules:
            return ModuleSpec(fullname, _MovedModule(self._modules[fullname]))
        if fullname not in self._names:
            return None
        found = (finder.find_spec(fullname, path, target) for finder in sys.meta_path if finder is not self)
        spec = next(filter(None, found), None) or ModuleSpec(fullname, None)
        spec.loader = _OldNames(spec.loader, self._names[fullname])
        return spec


def alias_modules(targets: Mapping[str, str], names: Mapping[str, Mapping[str, str]] | None = None) -> None:
    """Install aliases in the form of `MODULES` and `NAMES`. They apply to modules that are imported afterwards."""
    sys.meta_path.insert(0, _Aliases(targets, names or {}))


alias_modules(MODULES, NAMES)
