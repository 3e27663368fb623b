"""What to do about a registered version whose code or tables have changed. Every command gives this one answer."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from psycopg import Connection

from seapost.store.projection_changes import Changes, Pairs
from seapost.store.projection_changes import changes as changes_of

if TYPE_CHECKING:
    from seapost.model.delivery_set import ProjectionTarget

_NEW: Final = "a new version with its own tables"
_RESTORE: Final = f"Define {_NEW}, or restore the rows from a current backup and run `{{command}}`."
_TEXTS: Final = {  # the first that applies: its remedy also covers the later ones
    "passed": f"has passed over events of {{}}, and cannot apply them after later revisions. Define {_NEW}.",
    "dropped": f"has lost its table {{}}. {_RESTORE}",
    "replaced": f"may lack rows, because its table {{}} was replaced. A rebuild does not refill it. {_RESTORE}",
    "shrunk": f"lacks rows that its handlers wrote to {{}}. A rebuild does not refill a table. {_RESTORE}",
    "lost": f"cannot lose the event type {{}}. Define {_NEW}, or restore the handler and route and run `{{command}}`.",
    "gained": "has gained the event type {}. Run `{command}`, which applies its stored events.",
    "unbuilt": "has gained an event type, and may lack its stored events. Run `{command}`.",
}


def describe(target: ProjectionTarget, changes: Changes, arguments: str = "APP") -> str:
    """The gravest change and its remedy, or nothing. `arguments` are those of the command that it names."""
    for change, text in _TEXTS.items():
        if change in changes:
            words = text.format(", ".join(changes[change]), command=f"seapost projection cutover {arguments}")
            return f"Version {target.version} of {target.name} {words}"
    return ""


def unregistered_types(connection: Connection[Any], target: ProjectionTarget, pairs: Pairs) -> str:
    """Why a rebuild or proof would leave out an event type that the code handles, or nothing."""
    found = changes_of(connection, target, pairs)
    return describe(target, found) if found.keys() & {"gained", "passed"} else ""
