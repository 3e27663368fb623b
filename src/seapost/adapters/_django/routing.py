"""Keeps a Django project's writes in the database that has their event or receipt."""
# pyright: basic
# Django has no types of its own.

from collections.abc import Iterator

from django.apps import apps
from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections, router


def routed_models() -> Iterator[tuple[str, str | None]]:
    """Each model of the project, and the alias that it is written to; None if a router cannot tell yet."""
    for model in apps.get_models():
        if not model.__module__.startswith(("django.", "seapost.")):
            try:
                alias = router.db_for_write(model)
            except Exception:  # noqa: BLE001 - a router may need a request or an instance
                alias = None
            yield f"{model.__module__}.{model.__name__}", alias


def routed_alias() -> str | None:
    """The alias to which the routers send every model, if there is one."""
    aliases = {alias for _, alias in routed_models()} if router.routers else set()
    return aliases.pop() if len(aliases) == 1 else None


def project_alias() -> str:
    """The database that has Seapost's schema. The routers decide if `default` is left empty."""
    options = getattr(settings, "SEAPOST", None)
    if isinstance(options, dict) and isinstance(options.get("DATABASE"), str):
        return options["DATABASE"]
    is_empty = connections.settings[DEFAULT_DB_ALIAS]["ENGINE"] == "django.db.backends.dummy"  # pyright: ignore[reportIndexIssue]
    return (is_empty and routed_alias()) or DEFAULT_DB_ALIAS


def default_alias() -> str:
    """The alias to use without `using`: the project's if it has all models. Another could lack events and receipts."""
    alias = project_alias()
    return alias if alias != DEFAULT_DB_ALIAS and alias == routed_alias() else DEFAULT_DB_ALIAS


def append_alias() -> str:
    """The alias of an append without `using`. Only an open transaction can take the event."""
    alias = default_alias()
    return alias if connections[alias].in_atomic_block or not _is_open(project_alias()) else project_alias()


def _is_open(alias: str) -> bool:
    return alias in connections and connections[alias].in_atomic_block
