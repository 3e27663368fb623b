"""Names a task's positional arguments, so that `masked_fields` applies to them."""
# pyright: basic
# Celery and Django have no types of their own.

from contextlib import suppress
from inspect import Parameter, signature
from pkgutil import resolve_name

from seapost.django._celery.discovery import App, apps
from seapost.model.task_names import CELERY_PREFIX


def parameters_of(path: str) -> list[str]:
    """The names of the positional parameters, without `*args`; none if this process cannot find the task."""
    with suppress(Exception):  # an import runs the project's code
        if path.startswith(CELERY_PREFIX):
            name = path.removeprefix(CELERY_PREFIX)
            task = next((one.tasks[name] for one in apps() if _has_task(one, name)), None) or resolve_name(name)
            function, skipped = task.run, 0
        else:
            from seapost.django._tasks.attempt import declared  # noqa: PLC0415 - it needs Django 6 or the backport

            task = declared(path)
            function, skipped = task.func, int(task.takes_context)
        parameters = signature(function).parameters.values()
        return [one.name for one in parameters if one.kind <= Parameter.POSITIONAL_OR_KEYWORD][skipped:]
    return []


def _has_task(app: App, name: str) -> bool:
    """A task with a name of its own cannot be imported by it, so import the modules that Celery's worker would.

    `import_default_modules` would also set up Django again, in the middle of a request.
    """
    if name not in app.tasks:
        for module in app.loader.default_modules:
            app.loader.import_task_module(module)
        app.autodiscover_tasks(force=True)
    return name in app.tasks
