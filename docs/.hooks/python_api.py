"""Renders the Python API reference from signatures and Google-style docstrings."""

import ast
import copy
import importlib
import inspect
import re
import textwrap
from collections.abc import Iterator
from functools import cache
from itertools import takewhile
from typing import Annotated, Final, get_origin

MODULES: Final[dict[str, tuple[str, ...] | None]] = {
    "seapost": None,
    "seapost.runtime": None,
    "seapost.console": None,
    "seapost.outbox": None,
    "seapost.adapters.sqlalchemy": (
        "append",
        "append_async",
        "append_many",
        "append_many_async",
        "SessionTransactions",
        "AsyncSessionTransactions",
    ),
    "seapost.adapters.asyncpg": ("append_async", "append_many_async", "AsyncpgTransactions"),
    "seapost.adapters.django": ("append", "append_many", "DjangoTransactions"),
    "seapost.django.project": ("settings",),
    "seapost.django.tasks": (
        *("options", "unique", "received", "resume", "step", "progress", "cancel"),
        *("enqueue_all", "group", "cancel_group"),
    ),
    "seapost.django.testing": ("run_until_idle",),
    "seapost.alembic": None,
    "seapost.contracts": ("Receipt", "ProjectionReceipt", "kernel_receipts"),
    "seapost.database": ("DurableConnection", "AsyncDurableConnection", "confirmed_commit", "EmbeddedServer"),
    "seapost.projections": ("Folded", "switching_view", "CheckResult", "apply_observations"),
    "seapost.transport": ("Transport", "Listener", "DeliveryRequest", "IncomingDelivery"),
    "seapost.upkeep": ("LegacyOutbox", "LegacyFields"),
    "seapost.testing": None,
    "orbit.sdk": None,
    "oceanway.client": None,
}
"""The documented names of each module; None stands for its `__all__`."""

INTERNAL: Final = frozenset(
    {
        "Access.accepts",
        "Access.allow_address",
        "Access.check_host",
        "Access.identify",
        "Application.producer_of",
        "AsyncSessionTransactions.database_names",
        "AsyncSessionTransactions.own_connections",
        "AsyncSessionTransactions.shared_pool",
        "AsyncpgTransactions.needs_another_loop",
        "AsyncpgTransactions.shared_pool",
        "Chart.describe",
        "Chart.paths",
        "Chart.top",
        "DatabaseServer.clone",
        "DecidingInbox.prepares",
        "DjangoTransactions.database_names",
        "DjangoTransactions.needs_transaction_per_event",
        "DjangoTransactions.outside",
        "DjangoTransactions.shared_pool",
        "DjangoTransactions.wrap_effect",
        "Event.decode_canonical",
        "Event.decode_received",
        "Event.ensure_strict",
        "EventPart.__init_subclass__",
        "EventPart.ensure_strict",
        "Folded.of",
        "LegacyOutbox.converts",
        "LegacyOutbox.event_of",
        "LegacyOutbox.must_reach",
        "LegacyOutbox.zone",
        "Projection.makes_receipts",
        "Projection.pairs",
        "Receipt.candidate",
        "Receipt.candidate_bytes",
        "Receipt.decode_with_candidate",
        "Receipt.ensure_strict",
        "Receipt.from_candidate",
        "ReceiptRegistry.of",
        "Received.of",
        "SessionTransactions.database_names",
        "SessionTransactions.needs_transaction_per_event",
        "SessionTransactions.outside",
        "SessionTransactions.shared_pool",
        "SessionTransactions.wrap_effect",
        "Settings.is_one_database",
        "Visit.read_form",
    }
)
"""Methods that only Seapost calls. The page leaves them out."""

LINE_CHARACTERS_MAX: Final = 88
_SECTION: Final = re.compile(r"^(Args|Attributes|Raises|Returns|Yields):\n((?: {4}.*\n?)+)", re.MULTILINE)
REQUIREMENTS: Final = re.compile(r"\s\((?:(?:[A-Z]{2,4}-|F)\d\d(?:\.\.\d\d)?(?:,\s|\sto\s)?)+\)")

Function = ast.FunctionDef | ast.AsyncFunctionDef


def python_api() -> Iterator[str]:
    """The lines of the page."""
    yield "# Python API"
    yield ""
    yield "Generated from docstrings. [Errors](errors.md) lists every Seapost exception with its SQLSTATE."
    yield "Import exceptions from `seapost.errors`. A name or method that the manual does not show is internal,"
    yield "and any release may change it."
    yield "\n<!-- fmt:off -->"  # ruff formats code blocks in Markdown
    for path in MODULES:
        yield f"\n## {path}"
        for name, member in _members(path).items():
            yield f"\n### {name}"
            if get_origin(member) is Annotated:
                yield "\nA field type for [events](events.md#field-types)."
            else:
                yield from _member(member)


def _members(path: str) -> dict[str, type]:
    module = importlib.import_module(path)
    return {name: getattr(module, name) for name in MODULES[path] or module.__all__}


def _member(member: type) -> Iterator[str]:
    node = _parsed(member)
    if isinstance(node, Function):
        yield _code(_signature(node))
        yield _prose(node)
        return
    bases = ", ".join(ast.unparse(base) for base in node.bases)
    head = f"class {_name(node)}({bases})" if bases else f"class {_name(node)}"
    methods = _methods(member)
    body = [ast.unparse(one) for one in node.body if isinstance(one, ast.AnnAssign | ast.Assign)]
    body = [line for line in body if not line.startswith(("_", "model_config")) and line.split()[0] not in methods]
    if "__init__" in methods:
        body.append(_signature(methods["__init__"]))
    yield _code(f"{head}:\n" + textwrap.indent("\n".join(body), "    ") if body else head)
    yield _prose(node)
    for name, method in methods.items():
        if f"{node.name}.{name}" in INTERNAL:
            continue
        if ast.get_docstring(method) and (not name.startswith("_") or name == "__init_subclass__"):
            yield f"\n#### `{node.name}.{name}`"
            yield _code(_signature(method))
            yield _prose(method)


@cache
def _name(node: ast.ClassDef) -> str:
    """With the names of its type parameters."""
    names = ", ".join("**" * isinstance(one, ast.ParamSpec) + one.name for one in node.type_params)
    return f"{node.name}[{names}]" if names else node.name


def _parsed(member: type) -> ast.ClassDef | Function:
    """Read the source, where annotations and defaults have the same text in every Python version."""
    node = ast.parse(textwrap.dedent(inspect.getsource(member))).body[0]
    if not isinstance(node, ast.ClassDef | Function):
        raise TypeError(f"{member!r} must be a class or a function")
    return node


def _methods(member: type) -> dict[str, Function]:
    """The methods of a class, including those inherited from project classes that have no entry."""
    documented = {one for path in MODULES for one in _members(path).values()}
    inherited = takewhile(lambda base: base not in documented, member.__mro__[1:])
    owners = [member, *(base for base in inherited if base.__module__.startswith(("seapost.", "orbit.")))]
    methods = {one.name: one for owner in reversed(owners) for one in _parsed(owner).body if isinstance(one, Function)}
    for name, value in vars(member).items():
        if name not in methods and not name.startswith("_") and hasattr(value, "__wrapped__"):
            methods[name] = _operation(name, value)
    return methods


def _operation(name: str, method: type) -> Function:
    """A method that the SDK derives from a function returning `Call[T]`: it takes `self` and returns `T`."""
    source = copy.deepcopy(_parsed(method))
    source.args.args.insert(0, ast.arg("self"))
    kind = ast.AsyncFunctionDef if inspect.iscoroutinefunction(method) else ast.FunctionDef
    return kind(name=name, args=source.args, body=source.body, decorator_list=[], returns=source.returns.slice)


def _signature(function: Function) -> str:
    kinds = {ast.unparse(one) for one in function.decorator_list} & {"property", "classmethod", "staticmethod"}
    head = "".join(f"@{kind}\n" for kind in kinds)
    head += f"{'async ' if isinstance(function, ast.AsyncFunctionDef) else ''}def {function.name}"
    returns = f" -> {ast.unparse(function.returns)}" if function.returns else ""
    parameters = list(_parameters(function.args))
    line = f"{head}({', '.join(parameters)}){returns}"
    if len(line) <= LINE_CHARACTERS_MAX:
        return line
    return f"{head}(\n" + "".join(f"    {one},\n" for one in parameters) + f"){returns}"


def _parameters(arguments: ast.arguments) -> Iterator[str]:
    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [*[None] * (len(positional) - len(arguments.defaults)), *arguments.defaults]
    for count, (one, default) in enumerate(zip(positional, defaults, strict=True), 1):
        yield _parameter(one, default)
        if count == len(arguments.posonlyargs):
            yield "/"
    if arguments.vararg or arguments.kwonlyargs:
        yield "*" + (ast.unparse(arguments.vararg) if arguments.vararg else "")
    yield from map(_parameter, arguments.kwonlyargs, arguments.kw_defaults, strict=False)
    if arguments.kwarg:
        yield "**" + ast.unparse(arguments.kwarg)


def _parameter(argument: ast.arg, default: ast.expr | None) -> str:
    return ast.unparse(argument) + (f" = {ast.unparse(default)}" if default else "")


def _code(text: str) -> str:
    return f"\n```py\n{text}\n```"


def _prose(node: ast.ClassDef | Function) -> str:
    text = REQUIREMENTS.sub("", ast.get_docstring(node) or "")
    return "\n" + _SECTION.sub(_section, text).rstrip()


def _section(match: re.Match[str]) -> str:
    items = [" ".join(item.split()) for item in re.split(r"\n(?= {4}\S)", match[2])]
    if match[1] in {"Returns", "Yields"}:
        return f"**{match[1]}:** {' '.join(items)}\n"
    return f"**{match[1]}:**\n\n" + "".join(re.sub(r"^([^:]+):", r"- `\1`:", item) + "\n" for item in items)
