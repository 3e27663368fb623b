"""Describes a Python name in one line, and decides whether today's object accepts the calls of that line.

Names are resolved by import and attribute access, so an alias is as good as a definition. Annotations and the values
of defaults are not compared.
"""

import builtins
import inspect
import pkgutil
import re
import warnings
from enum import Enum
from inspect import Parameter

PACKAGES = ("seapost", "orbit", "oceanway")
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)


def is_ours(value):
    """Whether one of the three packages defines this class or function."""
    return str(getattr(value, "__module__", "")).partition(".")[0] in PACKAGES


def members(cls):
    """The methods, fields and instance attributes that our own classes in the hierarchy declare."""
    names = set()
    for base in filter(is_ours, cls.__mro__):
        names.update(vars(base), inspect.get_annotations(base))
        code = getattr(vars(base).get("__init__"), "__code__", None)
        if code is not None and code.co_filename.endswith(".py"):
            names.update(re.findall(r"\bself\.(\w+)(?:: [^=\n]+)? = ", inspect.getsource(code)))
    return names


def resolve(name):
    """The object called `module:Name` or `module:Name.member`; None for an attribute that only instances have."""
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        try:
            return pkgutil.resolve_name(name)
        except AttributeError:
            owner, _, member = name.rpartition(".")
            if ":" in owner and member in members(pkgutil.resolve_name(owner)):
                return None
            raise


def signature(value):
    """The parameters as a caller sees them: without `self`, annotations and the values of defaults."""
    if hasattr(value, "model_rebuild"):  # a deferred pydantic model has no signature until it is built
        value.model_rebuild()
    try:
        parameters = inspect.signature(value).parameters.values()
    except ValueError:  # a built-in constructor, such as that of Exception
        parameters = [Parameter("args", Parameter.VAR_POSITIONAL)]
    return inspect.Signature(
        [
            Parameter(one.name, one.kind, default=one.empty if one.default is one.empty else ...)
            for one in parameters
            if one.name != "self"
        ]
    )


def describe(value):
    """The description of a value, for example `def (a, *, b=)`; `b=` is an optional parameter."""
    if isinstance(value, Enum):
        return f"= {value.value!r}"
    if inspect.isclass(value) and issubclass(value, Enum):
        return "class (value)"
    if inspect.isclass(value) or inspect.isfunction(value) or inspect.ismethod(value):
        kind = "class" if inspect.isclass(value) else "async" if inspect.iscoroutinefunction(value) else "def"
        return f"{kind} {signature(value)}".replace("=Ellipsis", "=")
    return "value"


def _parse(text):
    words = re.findall(r"[^(), ]+", text)
    kind = Parameter.POSITIONAL_ONLY if "/" in words else Parameter.POSITIONAL_OR_KEYWORD
    for word in words:
        if word == "/":
            kind = Parameter.POSITIONAL_OR_KEYWORD
        elif word.startswith("**"):
            yield Parameter(word[2:], Parameter.VAR_KEYWORD)
        elif word.startswith("*"):
            kind = Parameter.KEYWORD_ONLY
            if word != "*":
                yield Parameter(word[1:], Parameter.VAR_POSITIONAL)
        else:
            yield Parameter(word.rstrip("="), kind, default=... if word.endswith("=") else Parameter.empty)


def _check_calls(released, current):
    """Bind the shortest and the longest released call, by position and by keyword; raise TypeError if one fails."""
    for one in released:
        if one.kind in {one.VAR_POSITIONAL, one.VAR_KEYWORD} and all(
            now.kind != one.kind for now in current.parameters.values()
        ):
            raise TypeError(f"{one} is gone")
    named = [one for one in released if one.kind in {*POSITIONAL, Parameter.KEYWORD_ONLY}]
    names = {one.name for one in named}
    for given in (named, [one for one in named if one.default is one.empty]):
        for by_position in (POSITIONAL, POSITIONAL[:1]):
            bound = current.bind(
                *(one.name for one in given if one.kind in by_position),
                **{one.name: one.name for one in given if one.kind not in by_position},
            )
            for name, argument in bound.arguments.items():
                now = current.parameters.get(argument) if isinstance(argument, str) else None
                # A renamed parameter keeps its position, and its old name becomes a keyword-only alias.
                if now is not None and name != argument and (name in names or now.kind in POSITIONAL):
                    raise TypeError(f"{argument} has moved to another position")


def incompatibility(released, value):
    """Why `value` cannot replace what `released` describes; None when it can."""
    description, *bases = released.split(" < ")
    kind, _, parameters = description.partition(" ")
    now = describe(value)
    now_kind, _, now_parameters = now.partition(" ")
    if kind == "=":
        return None if now == description else f"is now {now}"
    if kind == "value":
        return f"is now {now}" if now_kind in {"def", "async"} else None
    if kind != now_kind and (kind, now_kind) != ("def", "class"):
        return f"is now {now}"
    for base in bases:
        if not issubclass(value, resolve(base) if ":" in base else getattr(builtins, base)):
            return f"is no longer a subclass of {base}"
    try:
        _check_calls(list(_parse(parameters)), inspect.Signature(list(_parse(now_parameters))))
    except TypeError as error:
        return f"is now {now}: {error}"
    return None
