"""Finds the API, sends requests and retries them."""

from __future__ import annotations

import dataclasses
import json
import os
import random
import time
from collections.abc import Mapping
from datetime import date
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, cast

import httpx
from pydantic import BaseModel, ValidationError

from oceanway.client.errors import BY_STATUS, ApiError, InvalidRequest, Unavailable
from oceanway.client.models import Problem
from seapost.errors import InvalidSetting

CREDENTIALS_FILE: Final = Path(".oceanway/client.json")
"""Written by `oceanway up`."""
RETRIED_STATUSES: Final = frozenset({408, 429, 502, 503, 504})


class Transport:
    """An authenticated connection pool. Every request of the API is safe to retry."""

    def __init__(self, url: str | None, key: str | None, *, timeout_seconds: float, retry_seconds: float) -> None:
        url, key = _credentials(url, key)
        self._retry_seconds = retry_seconds
        self._http = httpx.Client(
            base_url=f"{url.rstrip('/')}/v1/",
            headers={"authorization": f"Bearer {key}", "content-type": "application/json"},
            timeout=timeout_seconds,
            trust_env=httpx.URL(url).host not in {"127.0.0.1", "::1", "localhost"},
        )

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    def get(self, path: str, **query: str | int | None) -> httpx.Response:
        """Read a resource."""
        given = {name: value for name, value in query.items() if value is not None}
        return self._send(self._http.build_request("GET", path, params=given))

    def post(self, path: str, /, *, idempotency_key: str | None = None, **body: object) -> httpx.Response:
        """Send the keyword arguments as a JSON object."""
        headers = {} if idempotency_key is None else {"idempotency-key": idempotency_key}
        content = json.dumps(body, default=_plain, separators=(",", ":"))
        return self._send(self._http.build_request("POST", path, content=content, headers=headers))

    def _send(self, request: httpx.Request) -> httpx.Response:
        deadline, delay = time.monotonic() + self._retry_seconds, 0.05
        while True:
            try:
                response = self._http.send(request)
            except httpx.TransportError as error:
                failure = Unavailable(f"Cannot reach OceanWay at {request.url.netloc.decode()}: {error}")
            else:
                status = response.status_code
                if response.is_success:
                    return response
                if status not in RETRIED_STATUSES:
                    raise BY_STATUS.get(status, ApiError)(_message(response), status=status)
                failure = Unavailable(_message(response), status=status)
            if time.monotonic() + delay > deadline:
                raise failure
            time.sleep(random.uniform(delay / 2, delay))
            delay = min(2.0, delay * 2)


def _credentials(url: str | None, key: str | None) -> tuple[str, str]:
    url, key = url or os.environ.get("OCEANWAY_API_URL"), key or os.environ.get("OCEANWAY_API_KEY")
    if not url:  # the saved key is only ever sent to the saved URL
        try:
            saved = json.loads(CREDENTIALS_FILE.read_bytes())
            url, key = str(saved["url"]), key or str(saved["key"])
        except (OSError, ValueError, KeyError, TypeError):
            raise InvalidSetting(
                "Set OCEANWAY_API_URL and OCEANWAY_API_KEY, or run `oceanway up` in this directory."
            ) from None
    if not url.startswith(("http://", "https://")):
        raise InvalidSetting("OCEANWAY_API_URL: must start with http:// or https://.")
    key = (key or "").strip()
    if not (key and key.isascii() and key.isprintable()):
        raise InvalidSetting("OCEANWAY_API_KEY: must be a key from `oceanway key create`.")
    return url, key


def _message(response: httpx.Response) -> str:
    try:
        problem = Problem.model_validate_json(response.content)
    except ValidationError:
        return f"Unexpected HTTP status {response.status_code}."
    return problem.detail or problem.title


def _plain(value: object) -> object:
    match value:
        case Decimal():
            return str(value)
        case date():
            return value.isoformat()
        case BaseModel():
            return value.model_dump(exclude_none=True)
        case Mapping():
            return dict(cast("Mapping[str, Any]", value))
        case SimpleNamespace():
            return vars(value)
        case _ if dataclasses.is_dataclass(value) and not isinstance(value, type):
            return dataclasses.asdict(value)
        case _:
            raise InvalidRequest(f"Cannot send a {type(value).__name__}; pass a mapping, dataclass or Pydantic model.")
