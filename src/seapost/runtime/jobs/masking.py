"""Applies `display.masked_fields` for the CLI, the console and the admin."""

import json
import re
import zlib
from base64 import b64decode
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, cast

from seapost.model.task_names import CELERY_PREFIX, PARAMETERS, PRIORITY, TYPE_PREFIXES
from seapost.tasks.packing import unpacked

MASK = "***"
_ALWAYS: Final = ("api_key", "apikey", "private_key")
_WORD: Final = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+|[^\W_]")
_BODY_BYTES_MAX: Final = 2**22
_HEADERS: Final = ("id", "retries", "eta", "expires")


def shown_payload(envelope: bytes | str, names: tuple[str, ...]) -> Any:  # noqa: ANN401 - JSON
    """An event's masked payload. A job's payload has `task`, `args`, `kwargs` and any `priority`."""
    event = json.loads(envelope)
    payload = event["payload"]
    if event.get("eventType", "").startswith(TYPE_PREFIXES):
        path, args, kwargs = payload["task"], unpacked(payload["args"]), unpacked(payload["kwargs"])
        job = _celery_job(path, kwargs, names) if path.startswith(CELERY_PREFIX) else _job(path, args, kwargs, names)
        job |= {"priority": payload[PRIORITY]} if payload.get(PRIORITY) else {}
        return shown_value(job, names)
    return _masked(payload, names)


def shown_value(value: object, names: tuple[str, ...]) -> Any:  # noqa: ANN401 - JSON
    """A task's masked data. Unlike canonical JSON, it may have had a NaN or a lone surrogate."""
    text = json.dumps(value, ensure_ascii=False).encode(errors="replace")
    return _masked(json.loads(text, parse_constant=str), names)


def parameter_names(path: str) -> list[str]:
    """The names of a task's positional parameters; none if this process cannot import it."""
    return [one for find in PARAMETERS for one in find(path)]


def _job(path: str, args: Any, kwargs: object, names: tuple[str, ...], *, may_shift: bool = False) -> dict[str, Any]:  # noqa: ANN401
    """With `may_shift`, the result of an earlier task may come before these arguments."""
    parameters = parameter_names(path)
    named = args[: len(parameters)] if names else args
    shown = [
        MASK if any(_is_secret(name, value, names) for name in parameters[at : at + 1 + may_shift]) else value
        for at, value in enumerate(named)
    ]
    rest = {"unnamed_arguments_omitted": len(args) - len(named)}
    return {"task": path, "args": shown, "kwargs": kwargs} | (rest if len(named) < len(args) else {})


def _celery_job(path: str, message: Any, names: tuple[str, ...]) -> dict[str, Any]:  # noqa: ANN401 - JSON
    """Headers and options are left out, because some repeat the arguments as text. Only JSON is ever decoded."""

    def plain(node: dict[str, Any]) -> object:
        if {"task", "args", "kwargs", "options"} <= node.keys():  # a later task of a workflow
            later = f"{CELERY_PREFIX}{node['task']}"
            return _job(later, node["args"], node["kwargs"], names, may_shift=not node.get("immutable"))
        return node["__value__"] if node.keys() == {"__type__", "__value__"} else node

    headers, body = message["headers"], b64decode(message["body"])
    facts = {name: headers[name] for name in _HEADERS if headers.get(name)}
    with suppress(ValueError, TypeError, zlib.error):
        body = zlib.decompressobj().decompress(body, _BODY_BYTES_MAX) if headers.get("compression") else body
        if len(body) == _BODY_BYTES_MAX:
            return {"task": path, "omitted": "The arguments are too large to show: they have 4 MiB or more."} | facts
        args, kwargs, workflow = json.loads(body, object_hook=plain)
        return _job(path, args, kwargs, names) | facts | {name: one for name, one in workflow.items() if one}
    return {"task": path, "omitted": "The arguments cannot be read as JSON, so they cannot be masked."} | facts


def _masked(value: object, names: tuple[str, ...]) -> object:
    """The payload without the values of its secret fields, at any depth (F88)."""
    if isinstance(value, dict):
        fields = cast("dict[str, object]", value).items()
        return {name: MASK if _is_secret(name, item, names) else _masked(item, names) for name, item in fields}
    return [_masked(item, names) for item in cast("list[object]", value)] if isinstance(value, list) else value


def _is_secret(name: str, value: object, names: tuple[str, ...]) -> bool:
    """Whether the name has a listed word. `token_id`, `token_count` and a number of `tokens` only tell of a secret."""
    has_word, has_plural = _listed_in(name, names) if names else (False, False)
    return has_word or (has_plural and not isinstance(value, int | float))


@lru_cache(maxsize=1_024)
def _listed_in(name: str, names: tuple[str, ...]) -> tuple[bool, bool]:
    """Whether a listed word is part of the name, and whether its plural is."""
    words, listed = _words(name), [_words(one) for one in (*names, *_ALWAYS)]
    if name.lower() in map(str.lower, names) or words.endswith(tuple(listed)):
        return True, False
    if words.endswith((" id ", " count ")):
        return False, False
    return any(one in words for one in listed), any(f"{one.rstrip()}s " in words for one in listed)


def _words(name: str) -> str:
    """In lower case, each between spaces."""
    return f" {' '.join(_WORD.findall(name)).lower()} "
