"""Authentication, permissions, and the Host and CSRF checks."""

import hmac
import inspect
import os
import re
import secrets
from collections.abc import Awaitable, Callable, Collection
from dataclasses import KW_ONLY, dataclass
from hashlib import sha256
from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from seapost.console.problems import Problem
from seapost.console.sessions import Sessions
from seapost.model.errors import InvalidSetting
from seapost.runtime.lifecycle.identity import actor_name
from seapost.runtime.serving.submissions import Answers

VARIABLE: Final = "SEAPOST_CONSOLE_TOKEN"
CSRF_COOKIE: Final = "seapost_csrf"
_LOOPBACK: Final = ("localhost", "127.0.0.1", "[::1]")
_HOST: Final = r"[a-z0-9_.-]{1,253}|\[[0-9a-f:.]{2,45}\]"


@dataclass(frozen=True, slots=True)
class User:
    """An authenticated user.

    Attributes:
        name: recorded in the audit log.
        actions: may make changes.
        payloads: may see payloads and other application data.
    """

    name: str
    _: KW_ONLY
    actions: bool = False
    payloads: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.name, str) or not self.name.strip():
            raise InvalidSetting("User.name: must be a non-empty string.")
        # A string such as "false", or a coroutine that was not awaited, must not grant a permission.
        if not isinstance(self.actions, bool) or not isinstance(self.payloads, bool):
            raise InvalidSetting("User.actions, User.payloads: must be True or False.")


Authenticate = Callable[[Request], Awaitable[User | Response | None] | User | Response | None]


class Access:
    """Who may use a console: the holders of a login token, or the users that a hook returns.

    Args:
        token: by default `SEAPOST_CONSOLE_TOKEN`, or else a random one.
        actor, actions, payloads: the `User` that the token logs in; by default the OS user, read-only.
        authenticate: replaces the token. Called for every request; returns a `User`, None to refuse, or a response
            such as a redirect. A synchronous function runs in a thread.
        hosts: accepted names in the Host header, besides localhost and the loopback addresses.
    """

    def __init__(
        self,
        *,
        token: str | None = None,
        actor: str | None = None,
        actions: bool = False,
        payloads: bool = False,
        authenticate: Authenticate | None = None,
        hosts: Collection[str] | None = None,
    ) -> None:
        if authenticate is not None and (token is not None or actor or actions or payloads):
            raise InvalidSetting("authenticate: must not be combined with token, actor, actions or payloads.")
        if token is None and authenticate is None:
            token = os.environ.get(VARIABLE, "").strip() or None
        if token is not None and not re.fullmatch(r"[!-~]{16,512}", token):
            raise InvalidSetting(f"token ({VARIABLE}): must be 16 to 512 ASCII characters without spaces.")
        self._hosts = {*_LOOPBACK, *(host.lower() for host in hosts or ())}
        if isinstance(hosts, str) or not all(re.fullmatch(_HOST, host) for host in self._hosts):
            raise InvalidSetting("hosts (--allow-host): must be a list of host names without scheme, port or wildcard.")
        self.authenticate = authenticate
        self.token_is_random = token is None and authenticate is None
        self.token = token or secrets.token_urlsafe(24)
        self._user = User(actor_name(actor), actions=actions, payloads=payloads)
        self.sessions = Sessions(self.token)

    def allow_address(self, address: str) -> None:
        """Accept the listener's own IP address as a host; DNS rebinding cannot produce one."""
        self._hosts.add(f"[{address}]" if ":" in address else address)

    def check_host(self, request: Request) -> None:
        """Refuse an unknown Host header, which is how DNS rebinding reaches a loopback server."""
        match = re.fullmatch(rf"({_HOST})(:[0-9]{{1,5}})?", request.headers.get("host", "").lower())
        if match is None or match[1] not in self._hosts:
            raise Problem(400, "Unknown host", "Allow this host name with --allow-host or Access(hosts=[...]).")

    def accepts(self, token: str) -> bool:
        """Whether this is the login token."""
        return self.authenticate is None and hmac.compare_digest(token.encode(), self.token.encode())

    async def identify(self, request: Request, prefix: str, logouts: Answers | None) -> User | Response | None:
        """The request's user, the hook's own response, or None. `prefix` is the console's path."""
        if self.authenticate is not None:
            try:
                found = await run_in_threadpool(self.authenticate, request)
                found = await found if inspect.isawaitable(found) else found
            except HTTPException as error:  # how FastAPI's security schemes refuse
                return PlainTextResponse(str(error.detail), error.status_code, error.headers)
            if found is not None and not isinstance(found, User | Response):
                raise Problem(500, "Authentication failed", "authenticate: must return a User, a Response or None.")
            return found
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        if scheme.lower() == "bearer" and self.accepts(token):
            return self._user
        cookie = request.cookies.get(cookie_name(request, "session", prefix), "")
        return self._user if await self.sessions.is_open(cookie, logouts) else None


def cookie_name(request: Request, purpose: str, prefix: str) -> str:
    """The name of one console's cookie. Browsers share cookies between ports, and send those of `/` to every path."""
    port = request.headers.get("host", "").rpartition(":")[2]
    path = sha256(prefix.encode()).hexdigest()[:8] if prefix else ""
    return "_".join(filter(None, ("seapost", purpose, port if port.isdecimal() else "", path)))


def csrf_cookie(request: Request) -> str:
    """The CSRF cookie of the longest path, which browsers send first. Consoles can share it."""
    found = re.search(rf"(?:^|;)\s*{CSRF_COOKIE}=([0-9a-f]{{32}})(?:;|$)", ";".join(request.headers.getlist("cookie")))
    return found[1] if found else ""


def check_csrf(request: Request, submitted: str) -> None:
    """Refuse a form that another origin sent, or whose token differs from the CSRF cookie."""
    site, origin = request.headers.get("sec-fetch-site"), request.headers.get("origin")
    if site is not None:
        same_origin = site == "same-origin"
    else:
        same_origin = origin is None or origin.partition("://")[2] == request.headers["host"]
    expected = csrf_cookie(request)
    if not (same_origin and expected and hmac.compare_digest(submitted.encode(), expected.encode())):
        raise Problem(403, "Form not accepted", "It expired or came from another site. Reload the page and try again.")
