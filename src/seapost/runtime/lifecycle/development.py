"""The development server. The parent process keeps the database up and restarts a worker when the code changes."""

import multiprocessing
import os
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from importlib.util import find_spec
from logging import getLogger
from pathlib import Path
from threading import Thread
from typing import Final

from seapost.database.embedded import is_reachable
from seapost.dispatcher.settings import DestinationSettings
from seapost.model.causes import cause_of, lacks_handler
from seapost.model.delivery import Claim
from seapost.model.errors import InvalidSetting, SeapostError
from seapost.model.failure import Want
from seapost.model.outcome import NonRetryable, Outcome, Retryable
from seapost.model.task_names import task_fields
from seapost.runtime.cli.output import Output, write_stderr
from seapost.runtime.databases import database_name, dsn_of
from seapost.runtime.deployment.migration import migrate
from seapost.runtime.deployment.routes import apply_routes
from seapost.runtime.lifecycle.user_code import discover
from seapost.runtime.settings import (
    DEV_DIRECTORY,
    AddressSettings,
    DestinationEntry,
    LogSettings,
    Settings,
    load_settings,
)
from seapost.runtime.signals import interruptible
from seapost.runtime.workers.endpoints import lookups_of
from seapost.runtime.workers.worker import Worker
from seapost.telemetry import logging

BACKOFF_MAX_SECONDS: Final = 10.0
DRAIN_SECONDS: Final = 2.0
"""Shorter than the five seconds after which a reload kills the worker, so that it releases its leases."""


@dataclass(frozen=True)
class _Printer:
    """Prints one line, as text or as a JSON object."""

    as_json: bool

    def __call__(self, message: str, **fields: object) -> None:
        Output(as_json=self.as_json).emit({"message": message, **fields}, message)


def develop(
    targets: Sequence[str],
    *,
    dsn: str | None,
    config: Path | None,
    reload: bool,
    as_json: bool = False,
    console: Callable[[Settings], AbstractContextManager[str]] | None = None,
) -> None:
    """Run until SIGINT or SIGTERM. `console` yields its link; it runs in this process, so it outlives reloads."""
    files = [Path(name) for target in targets if (name := target.partition(":")[0]).endswith(".py")]
    for file in files:
        if not file.is_file():
            raise InvalidSetting(f"APP: there is no file {file}.")
    if reload:
        require_reloader("pass --no-reload")
    logging.configure("warning", readable=True)
    say = _Printer(as_json=as_json)
    with suppress(KeyboardInterrupt), interruptible(), ExitStack() as stack:
        settings = _prepare_databases(dsn, config, say)
        if console is not None:
            try:
                link = stack.enter_context(console(settings))
            except (InvalidSetting, ImportError) as error:
                say(f"Console: not started. {error}")
            else:
                say(f"Console: {link}", url=link)
        if not reload:
            _work(targets, dsn, config, say)
            return
        folders = {Path.cwd(), *(file.absolute().parent for file in files)}
        run_reloading(partial(_work, targets, dsn, config, say), folders, say)


def require_reloader(alternative: str) -> None:
    """Raise InvalidSetting unless `run_reloading` can work."""
    if find_spec("watchfiles") is None:
        raise InvalidSetting(f"Reloading needs watchfiles: install seapost's `reload` extra, or {alternative}.")


def run_reloading(work: Callable[[], None], paths: set[Path], say: Callable[[str], None]) -> None:
    """Run `work` in a child process, and again whenever code, settings or a template under `paths` change."""
    import watchfiles  # noqa: PLC0415 - optional

    def matters(change: watchfiles.Change, path: str) -> bool:
        below = {
            part for root in paths if Path(path).is_relative_to(root) for part in Path(path).relative_to(root).parts
        }
        return is_code(change, path) or ("templates" in below and is_source(change, path))

    is_code, is_source = watchfiles.PythonFilter(extra_extensions=[".toml"]), watchfiles.DefaultFilter()
    getLogger("watchfiles").setLevel("ERROR")
    watchfiles.run_process(
        *paths,
        target=_child,
        args=(work, say),
        watch_filter=matters,
        callback=lambda _: say("Reloading"),
        ignore_permission_denied=True,
    )


def _prepare_databases(dsn: str | None, config: Path | None, say: _Printer) -> Settings:
    settings = load_settings(file=config, flags={("database", "dsn"): dsn})
    if settings.database.dsn is None and settings.database.embedded is None:
        _create_data_directory()
        settings = load_settings(file=config)
    address = dsn_of(settings.database)
    say(f"Database: {address if settings.database.embedded else database_name(address)}")
    migrate(settings=settings)
    if not settings.is_one_database:
        migrate(settings=settings, consumer=True)
    return settings


def _create_data_directory() -> None:
    folder = DEV_DIRECTORY.parent
    folder.mkdir(exist_ok=True)
    if not (folder / ".gitignore").exists():
        (folder / ".gitignore").write_text("*\n")
    if DEV_DIRECTORY.is_symlink() and not DEV_DIRECTORY.exists():  # its temporary directory was cleaned up
        DEV_DIRECTORY.unlink()
    if is_reachable(folder):
        DEV_DIRECTORY.mkdir(mode=0o700)
    else:
        DEV_DIRECTORY.symlink_to(tempfile.mkdtemp(prefix="seapost-dev-"))


def _child(work: Callable[[], None], say: Callable[[str], None]) -> None:
    Thread(target=_stop_with_parent, daemon=True).start()
    sys.dont_write_bytecode = True  # cached bytecode would hide a second edit within one second
    try:
        with suppress(KeyboardInterrupt):
            work()
    except Exception as error:  # noqa: BLE001 - the next edit may fix it
        if isinstance(error, SeapostError):
            write_stderr(f"seapost: {error}")
        else:
            traceback.print_exception(error)
        say("Waiting for a file to change")


def _stop_with_parent() -> None:
    if (parent := multiprocessing.parent_process()) is not None:
        parent.join()
        os.kill(os.getpid(), signal.SIGTERM)


def _work(targets: Sequence[str], dsn: str | None, config: Path | None, say: _Printer) -> None:
    logging.configure("warning", readable=True)
    # The application's own calls of connect() and database_url() must find the same database.
    os.environ.update({"SEAPOST_DATABASE_DSN": dsn} if dsn else {})
    os.environ.update({"SEAPOST_CONFIG": str(config)} if config else {})
    try:
        loaded = [one for target in targets for one in discover(target)]
    except InvalidSetting as error:
        if error.__cause__ is not None:
            traceback.print_exception(error.__cause__)
        raise
    applications = list(dict.fromkeys(one.application for one in loaded if one.application is not None))
    inboxes = list(dict.fromkeys(inbox for one in loaded for inbox in one.inboxes))
    if not loaded:
        raise InvalidSetting(f"APP: {', '.join(targets)} must define a seapost.Queue, Application or Inbox.")
    settings = _settings(dsn, config, (*(inbox.destination for inbox in inboxes), *lookups_of(applications)))
    for application in applications:
        apply_routes(application, settings=settings)  # logs removed routes and breaking changes
        for route in application:
            note = "" if route.destination in settings.destinations else " (no inbox or URL, so its events will wait)"
            say(f"Route: {route.event_type} -> {route.destination}{note}")
    say("Ready. Press Ctrl-C to stop.")
    Worker(*applications, *inboxes, settings=settings, on_outcome=partial(_show, say), initializer=None).run()


def _settings(dsn: str | None, config: Path | None, local: tuple[str, ...]) -> Settings:
    """The configured settings, with retries frequent enough that a fixed handler soon gets its events.

    `log.error_details` is on unless it is set.
    """
    environment = {name: value for name, value in os.environ.items() if not (dsn and name == "SEAPOST_DATABASE_DSN")}
    settings = load_settings(file=config, flags={("database", "dsn"): dsn}, environment=environment, destinations=local)
    defaults = {
        name: DestinationEntry(
            DestinationSettings(name=name, backoff_max_seconds=BACKOFF_MAX_SECONDS), AddressSettings()
        )
        for name in local
    }
    dispatcher = replace(settings.dispatcher, drain_seconds=DRAIN_SECONDS)
    log = LogSettings.model_validate({"error_details": True} | settings.log.model_dump(exclude_unset=True))
    return replace(settings, destinations={**defaults, **settings.destinations}, dispatcher=dispatcher, log=log)


def _show(say: _Printer, claim: Claim, outcome: Outcome) -> None:
    match outcome:
        case Retryable():
            result = f"attempt {claim.attempt_number} failed ({cause_of(outcome.code, outcome.reference)})"
        case NonRetryable() if lacks_handler(outcome):
            result = "no handler; waiting for one"
        case NonRetryable() if outcome.failure.wants is Want.RETIREMENT:
            result = "retired"
        case NonRetryable():
            result = f"quarantined ({cause_of(outcome.code, outcome.reference)})"
        case _:
            result = "delivered"
    event_type = claim.member.event_type
    name = task_fields(event_type, claim.envelope, claim.attempt_number).get("task", event_type)
    say(
        f"{name} {claim.fence.event_id} -> {claim.destination}: {result}",
        eventId=claim.fence.event_id,
        destination=claim.destination,
        result=result,
    )
