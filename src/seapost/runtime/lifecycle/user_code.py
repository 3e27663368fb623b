"""Imports the user's objects from `module:attribute` targets, and checks their types."""

from __future__ import annotations

import importlib
import sys
import traceback
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any, TypeGuard, cast

from seapost.inbox.inbox import Inbox
from seapost.inbox.processes.spawning import APP_MODULES
from seapost.model.errors import InvalidSetting
from seapost.outbox.application import Application
from seapost.tasks.queue import Queue, parts_of

if TYPE_CHECKING:
    from seapost.contracts.contract_set import ContractSet
    from seapost.projections.projection import Projection
    from seapost.upkeep.bootstrap.legacy import LegacyOutbox


@dataclass(frozen=True, slots=True)
class Loaded:
    """The object at `module:attribute`.

    Attributes:
        application: set if the object is an application or a queue.
        inboxes: set if it is an inbox, a list of inboxes or a queue.
    """

    name: str
    application: Application | None = None
    inboxes: tuple[Inbox, ...] = ()


def load(name: str) -> Loaded:
    """Import `module:attribute`, searching the current directory first.

    Raises:
        InvalidSetting: the name is malformed, the module cannot be imported, or the attribute has the wrong type.
    """
    return classify(name, _attribute(name))


def classify(name: str, found: object) -> Loaded:
    """Accept a queue, an application, an inbox, a projection or a list of the last two, or raise `InvalidSetting`."""
    if isinstance(found, Queue):
        application, inbox = parts_of(found)
        return Loaded(name, application, (inbox,))
    if isinstance(found, Application):
        return Loaded(name, application=found)
    if isinstance(found, Inbox) or is_projection(found):
        return Loaded(name, inboxes=_inboxes(name, [found]))
    if isinstance(found, list | tuple):
        return Loaded(name, inboxes=_inboxes(name, cast("list[object]", found)))
    raise InvalidSetting(f"{name} must be a Queue, an Application, an Inbox or a list of inboxes, not {_kind(found)}.")


def discover(target: str) -> list[Loaded]:
    """What `classify` accepts among the globals of `file.py` or `module`, or at `module:attribute`.

    Raises:
        InvalidSetting: the target cannot be imported.
    """
    name, colon, attribute = target.partition(":")
    if name.endswith(".py"):
        name = _module_name(Path(name))
    if colon:
        return [load(f"{name}:{attribute}")]
    members, kinds = vars(_import(name)).items(), Queue | Application | Inbox
    found = {key: one for key, one in members if issubclass(type(one), kinds) or is_projection(one)}
    return [classify(f"{name}:{key}", one) for key, one in found.items()]


def is_projection(found: object) -> TypeGuard[Projection]:
    """Loads neither the package of projections nor a lazy object, such as Django's settings."""
    module = sys.modules.get("seapost.projections.projection")
    return module is not None and issubclass(type(found), module.Projection)


def _module_name(file: Path) -> str:
    """Put the root of the file's package on the import path."""
    root, parts = file.absolute().parent, [] if file.stem == "__init__" else [file.stem]
    while (root / "__init__.py").exists():
        root, parts = root.parent, [root.name, *parts]
    sys.path.insert(0, str(root))
    return ".".join(parts)


def load_application(name: str) -> Application:
    """Import the application at `module:attribute`, or raise `InvalidSetting`."""
    loaded = load(name)
    if loaded.application is None:
        raise InvalidSetting(
            f"{name} must be an Application, which declares routes, not an Inbox or a list of inboxes."
        )
    return loaded.application


def load_inboxes(name: str) -> tuple[Inbox, ...]:
    """Import the inboxes at `module:attribute`, or raise `InvalidSetting`."""
    loaded = load(name)
    if not loaded.inboxes:
        raise InvalidSetting(f"{name} must be an Inbox, which receives events, not an Application.")
    return loaded.inboxes


def load_contracts(name: str) -> ContractSet:
    """Import the contract set at `module:attribute`, or that of the application there, or raise `InvalidSetting`."""
    from seapost.contracts import contract_set  # noqa: PLC0415 - a worker does not need the exported models

    found = _attribute(name)
    if isinstance(found, Application):
        return contract_set.kernel_contracts(found.receipts, found.events)
    if not isinstance(found, contract_set.ContractSet):
        raise InvalidSetting(f"{name} must be an Application or a ContractSet, not {_kind(found)}.")
    return found


def load_projection(name: str) -> Projection:
    """Import the projection at `module:attribute`, or raise `InvalidSetting`."""
    found = _attribute(name)
    if not is_projection(found):
        raise InvalidSetting(f"{name} must be a Projection, not {_kind(found)}.")
    return found


def load_legacy_outbox(name: str) -> LegacyOutbox:
    """Import the `LegacyOutbox` subclass or instance at `module:attribute`."""
    from seapost.upkeep.bootstrap.legacy import LegacyOutbox  # noqa: PLC0415 - as in `load_contracts`

    found = _attribute(name)
    if isinstance(found, LegacyOutbox):
        return found
    if isinstance(found, type) and issubclass(cast("type[object]", found), LegacyOutbox):
        return found()
    raise InvalidSetting(f"{name} must be a LegacyOutbox, not {_kind(cast('object', found))}.")


def _inboxes(name: str, items: Iterable[object]) -> tuple[Inbox, ...]:
    inboxes: list[Inbox] = []
    for position, item in enumerate(items):
        if not isinstance(inbox := item.inbox if is_projection(item) else item, Inbox):
            raise InvalidSetting(f"{name}[{position}] must be an Inbox, not {_kind(item)}.")
        inboxes.append(inbox)
    if not inboxes:
        raise InvalidSetting(f"{name} is an empty list; it must contain at least one Inbox.")
    return tuple(inboxes)


def _attribute(name: str) -> Any:  # noqa: ANN401 - the attribute can have any type
    """Import the object at `module:attribute`."""
    module_name, colon, attribute = name.partition(":")
    if not (colon and module_name and attribute):
        raise InvalidSetting(f"{name!r} must have the form module:attribute, such as shop.events:application.")
    found: Any = _import(module_name)
    for part in attribute.split("."):
        if not hasattr(found, part):
            raise InvalidSetting(f"{name}: {_display_name(found)} has no attribute {part!r}.")
        found = getattr(found, part)
    return found


def _import(module_name: str) -> ModuleType:
    folder = str(Path.cwd())
    if folder not in sys.path:
        sys.path.insert(0, folder)
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if error.name is not None and (module_name == error.name or module_name.startswith(f"{error.name}.")):
            raise InvalidSetting(f"There is no module {error.name!r} in {folder} or on Python's path.") from None
        raise InvalidSetting(f"{module_name} cannot be imported: {error}{_location(error)}.") from None
    except (Exception, SystemExit) as error:
        raise InvalidSetting(
            f"{module_name} cannot be imported: {type(error).__name__}: {error}{_location(error)}."
        ) from error
    APP_MODULES.append(module_name)
    return module


def _location(error: BaseException) -> str:
    """The error's location in the user's code, skipping the frames of the import machinery."""
    frames = [
        frame
        for frame in traceback.extract_tb(error.__traceback__)
        if not frame.filename.startswith("<")
        and Path(frame.filename).parent.name != "importlib"
        and frame.filename != __file__
    ]
    return f" ({Path(frames[-1].filename).name}, line {frames[-1].lineno})" if frames else ""


def _kind(value: object) -> str:
    if isinstance(value, type):
        return f"the class {value.__name__}"
    name = type(value).__name__
    return f"{'an' if name[0].lower() in 'aeiou' else 'a'} {name}"


def _display_name(value: object) -> str:
    return f"module {value.__name__}" if isinstance(value, ModuleType) else _kind(value)
