"""The steps of `oceanway init`, which the demo and the tests use too."""

import os
import re
from collections.abc import Generator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from psycopg import conninfo

from oceanway.contracts.alerts import BalanceLow
from oceanway.contracts.payments import PaymentReported
from oceanway.contracts.release import check_definition
from oceanway.installation.databases import Installed, drop_obsolete, ensure_databases, install, is_unused
from oceanway.installation.grant_keys import ensure_grant_keys, read_public_key
from oceanway.installation.keys import ensure_keys
from oceanway.installation.layout import LOGIN_PREFIX, OWNERS, Database
from oceanway.installation.logins import ensure_logins, other_installation
from oceanway.installation.release import VERSION, active_event_types, current_view, version_of
from oceanway.installation.settings import LOGIN_PREFIX_LENGTH_MAX, load_settings
from oceanway.runtime.composition import projections_of, release, trees_of
from seapost.errors import InvalidSetting
from seapost.internal import SECRET_PARAMETERS


def prepare(
    file: Path, *, server: str | None, prefix: str, grant_keys: Sequence[Path] = (), post: bool = False
) -> Generator[tuple[str, str]]:
    """Create the missing parts of an installation, and report the result of each step.

    Args:
        file: the settings file; written if it is missing and a server is given.
        server: a superuser's connection string for creating databases. Without it, the settings name existing ones.
        prefix: the prefix of the new databases' names.
        grant_keys: public keys to trust for grants, in addition to the generated one.
        post: drop obsolete objects even if clients are connected.

    Raises:
        ContractError: the release routes an event to anything but the four consumers (SET-09, SET-10).
        InvalidSetting: the server is empty, or the login roles belong to another installation; nothing was changed.
    """
    if server is not None and not server.strip():  # libpq would choose its default server
        raise InvalidSetting("--server: must not be empty; give a connection string, such as postgresql:///postgres.")
    check_definition(release().definition(VERSION))
    trusted = [read_public_key(path) for path in grant_keys]
    login_prefix = _login_prefix(file, server, prefix)
    made: dict[Database, str] = {}
    if server is not None:
        made = dict(zip(Database, ensure_databases(server, [f"{prefix}_{one}" for one in Database]), strict=True))
        yield str(file), _write_settings(file, made, login_prefix)
    settings = load_settings(file if file.exists() else None)
    if trusted and settings.trust.secret is not None:
        raise InvalidSetting("--grant-key: is stored in trust.folder, so it must not be combined with trust.secret.")
    view = current_view(made.get(Database.CORE) or settings.dsn(Database.CORE))
    dsns = {one: made.get(one) or settings.dsn(one) for one in Database}
    # The route stays when the setting is removed, because an earlier version cannot be activated again.
    active = {event_type for dsn in dsns.values() for event_type in active_event_types(dsn)}
    options = {
        "has_webhook": settings.webhook.url is not None or BalanceLow.event_type in active,
        "has_stripe": bool(settings.stripe.secrets) or PaymentReported.event_type in active,
    }
    application, version = release(view, **options), version_of(view, **options)

    def set_up(database: Database) -> Installed:
        projections = projections_of(OWNERS[database], application)
        return install(dsns[database], trees_of(database), application, projections=projections, version=version)

    with ThreadPoolExecutor(len(Database), "oceanway-init") as threads:
        reports = dict(zip(Database, threads.map(set_up, Database), strict=True))
    for database, installed in reports.items():
        unchanged = "of a newer release that still serves this one" if installed.is_newer else "current"
        yield f"database {installed.database}", "installed" if installed.changed else unchanged
        if settings.trust.own_logins:
            logins = ensure_logins(dsns[database], database, settings.trust.source, login_prefix)
            yield f"logins of {installed.database}", f"{len(logins)} made" if logins else "kept"
    if left := {
        key: one for key, one in reports.items() if (one.has_obsolete or one.allows_rollback) and not one.is_newer
    }:
        yield "obsolete objects", _finish_upgrade(dsns, left, post=post)
    if settings.trust.secret is None:
        keys = ensure_keys(settings.trust.folder) + ensure_grant_keys(settings.trust.folder, trusted)
        yield "keys", f"{len(keys)} made" if keys else "kept"
    else:
        yield "keys", "derived from trust.secret"
    if pause := next((one.hold for one in reports.values() if one.hold), None):
        yield "restore", pause


def _finish_upgrade(dsns: Mapping[Database, str], databases: Mapping[Database, Installed], *, post: bool) -> str:
    """Drop the obsolete objects, unless a process of an earlier release may still need them."""
    if not post and any(one.allows_rollback for one in databases.values()):
        return "kept for a rollback; once you will not return to an earlier release, run `oceanway init --post`"
    if not post and not all(map(is_unused, dsns.values())):
        return "kept for older processes; once they have stopped, run `oceanway init --post`"
    for database in databases:
        drop_obsolete(dsns[database], trees_of(database))
    return "dropped"


def _login_prefix(file: Path, server: str | None, prefix: str) -> str:
    """A prefix whose login roles no other installation uses: roles and their passwords are cluster-wide."""
    is_new = server is not None and not file.exists()
    # A new file must not inherit from the `oceanway.toml` of another installation in the working directory.
    settings = load_settings(Path(os.devnull) if is_new else file if file.exists() else None)
    candidates = [settings.trust.login_prefix]
    if not settings.trust.own_logins:
        return candidates[0]
    if is_new and "login_prefix" not in settings.trust.model_fields_set:
        candidates.append(re.sub(r"[^A-Za-z0-9_-]", "_", prefix)[:LOGIN_PREFIX_LENGTH_MAX])
    other = None
    for candidate in candidates:
        users = (
            other_installation(settings.dsn(one), one, candidate)
            if server is None
            else other_installation(server, one, candidate, f"{prefix}_{one}")
            for one in Database
        )
        if (other := next(filter(None, users), None)) is None:
            return candidate
    raise InvalidSetting(
        f"trust.login_prefix: the login roles {candidates[-1]}_* belong to the installation with database {other}; "
        "give this installation its own settings file and login prefix."
    )


def _write_settings(file: Path, databases: Mapping[Database, str], login_prefix: str) -> str:
    """Write the initial settings file, without passwords."""
    if file.exists():
        return "kept"
    lines = [
        "# Connection strings of the five databases. Each process substitutes its own login role.",
        "[databases]",
        *(f"{database} = {_quoted(_public(dsn))}" for database, dsn in databases.items()),
        "",
        *(["[trust]", f"login_prefix = {_quoted(login_prefix)}", ""] if login_prefix != LOGIN_PREFIX else []),
        "# All other settings keep their defaults; see the reference.",
    ]
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("x", encoding="utf-8") as stream:
        stream.write("\n".join(lines) + "\n")
    return "written"


def _public(dsn: str) -> str:
    parameters: dict[str, Any] = {
        key: value for key, value in conninfo.conninfo_to_dict(dsn).items() if key not in SECRET_PARAMETERS
    }
    return conninfo.make_conninfo("", **parameters)


def _quoted(text: str) -> str:
    """A TOML basic string."""
    escaped = "".join(
        f"\\{one}" if one in '"\\' else one if one.isprintable() else f"\\u{ord(one):04x}" for one in text
    )
    return f'"{escaped}"'
