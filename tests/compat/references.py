"""Reads what the generated reference pages promise, and compares two versions of a page.

A promise is a path, such as a command, its option and one of that option's choices. Names are in backticks. Any other
step says where a name is or what it is like, and an upgrade note need not repeat it.
"""

import ast
import re

PYTHON = "reference/python.md"
REQUIRED, ASYNC = "required", "async"
SIGNATURE = re.compile(r"^( *(?:(?:async )?def .*\)|\))(?: -> .*)?|class .*\)|class \w+(?:\[.*\])?)$", re.MULTILINE)


def _spans(text):
    return re.findall(r"`([^`]+)`", text)


def _sections(text, level=2):
    """Each heading of this level, with the text below it."""
    _, *parts = re.split(rf"^{'#' * level} (.*)$", text, flags=re.MULTILINE)
    return zip(parts[::2], parts[1::2], strict=True)


def _rows(text):
    """The cells of each table row, and each list item that is only a name."""
    yield from (row.split(" | ") for row in re.findall(r"^\| (.*)\|$", text, re.MULTILINE))
    yield from ([item] for item in re.findall(r"^- (`[^`]+`)$", text, re.MULTILINE))


def _commands(text):
    for heading, body in _sections(text):
        if heading == "Exit codes":
            yield from (("exit code", f"`{name}`", code) for code, name, *_ in _rows(body) if code.isdigit())
            continue
        yield (f"`{heading}`",)
        for spellings, value in re.findall(r"^\| `(-[\w-]+(?:, -[\w-]+)*) ?([^`]*)`", body, re.MULTILINE):
            for flag in spellings.split(", "):
                yield f"`{heading}`", f"`{flag}`"
                yield from ((f"`{heading}`", f"`{flag}`", f"`{one}`") for one in value.split(r"\|") if "|" in value)


def _settings(text):
    for heading, body in _sections(text):
        if section := re.match(r"\[(\w+)", heading):
            for key, variable in re.findall(r"^\| `(\w+)`<br><small>`(\S+)`", body, re.MULTILINE):
                yield f"`{section[1]}`", f"`{key}`", variable


def _tables(text):
    """Errors with their SQLSTATEs, metrics with their labels, frames with their fields, routes and log events."""
    for first, *others in _rows(text):
        for name, _, query in (span.partition("?") for span in _spans(first)):
            yield (f"`{name}`",)
            lists = [cell for cell in others if re.fullmatch(r"(`\w+`( \(optional\))?,? ?)+", cell)]
            details = [*re.findall(r"(\w+)=", query), *_spans(" ".join(lists))]
            yield from ((f"`{name}`", f"`{one}`") for one in details)


def _sql(text):
    """The functions that the page describes, with their parameters, and the views that are not internal."""
    for heading, body in _sections(text):
        if signature := re.search(rf"```sql\nseapost\.{re.escape(heading)}\((.*?)\)\s+returns", body, re.DOTALL):
            yield (f"`{heading}`",)
            for place, name in enumerate(re.findall(r"\bp_\w+", signature[1]), 1):
                yield f"`{heading}`", f"`{name}`", f"as argument {place}"
    for heading, body in _sections(text, 3):
        if "Internal." not in body:
            yield (f"`{heading.removeprefix('seapost.')}`",)


def python_entries(text):
    """The module, name and text of each entry."""
    return [(module, *entry) for module, body in _sections(text) for entry in _sections(body, 3)]


def _python(text):
    for module, name, body in python_entries(text):
        yield (path := (module, f"`{name}`"))
        for block in re.findall(r"^```py\n(.*?)^```$", body, re.MULTILINE | re.DOTALL):
            [node] = ast.parse(SIGNATURE.sub(r"\1: ...", block)).body
            for member in node.body if isinstance(node, ast.ClassDef) else [node]:
                yield from _member(path, member)


def _member(path, node):
    match node:
        case ast.AnnAssign(target=ast.Name(name)) | ast.Assign(targets=[ast.Name(name)]):
            yield *path, f"`{name}`"
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name):
            if f"`{name}`" != path[-1]:
                path = (*path, "()" if name == "__init__" else f"`{name}`")
            yield *path, ASYNC if isinstance(node, ast.AsyncFunctionDef) else None
            yield from ((*path, *one) for one in _parameters(node.args))


def _parameters(arguments):
    positional = [one.arg for one in (*arguments.posonlyargs, *arguments.args) if one.arg not in {"self", "cls"}]
    for place, name in enumerate(positional, 1):
        yield f"`{name}`", f"as argument {place}"
        if place <= len(positional) - len(arguments.defaults):
            yield f"`{name}`", REQUIRED
    for one, default in zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True):
        yield f"`{one.arg}`", None if default else REQUIRED


READERS = {
    **dict.fromkeys(["reference/cli.md", "reference/oceanway-cli.md", "orbit/cli.md"], _commands),
    **dict.fromkeys(
        ["reference/errors.md", "reference/metrics.md", "orbit/endpoints.md", "orbit/websocket.md"], _tables
    ),
    "reference/settings.md": _settings,
    "reference/sql-functions.md": _sql,
    PYTHON: _python,
}
"""The reader of each generated page under `docs`."""


def promises(page, text):
    """Every path that the text has, and every beginning of one."""
    paths = [tuple(filter(None, path)) for path in READERS[page](text)]
    return {path[:length] for path in paths for length in range(len(path) + 1)}


def losses(page, released, current):
    """What the current text no longer promises, without the parts of a lost whole, and what it newly requires."""
    old, new = promises(page, released), promises(page, current)
    lost = {path for path in old - new if path[-1] != REQUIRED and "`" in "".join(path)}
    lost = {path for path in lost if not re.fullmatch(r"`_[a-z]\w*`", path[-1])}  # a private parameter is no promise
    found = [f"{' '.join(path)} is gone" for path in lost if path[:-1] not in lost]
    for *path, last in new - old:
        if (last == REQUIRED and tuple(path[:-1]) in old) or (last == ASYNC and tuple(path) in old):
            found.append(f"{' '.join(path)} is now {last}")
    return sorted(found)
