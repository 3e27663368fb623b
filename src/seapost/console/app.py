"""The shell: an ASGI application that applies the same checks to the pages of every section."""

import asyncio
import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from dataclasses import KW_ONLY, dataclass, field
from functools import cache, partial
from hashlib import sha256
from importlib.resources import files
from typing import Final, cast
from urllib.parse import parse_qsl, unquote
from uuid import UUID

from jinja2 import ChoiceLoader, Environment, PackageLoader, StrictUndefined
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Router, compile_path
from starlette.types import Receive, Scope, Send

from seapost.console.access import Access, cookie_name
from seapost.console.formats import FILTERS
from seapost.console.problems import Problem, problem_of
from seapost.console.sessions import SESSION_SECONDS
from seapost.console.visit import Answer, Visit
from seapost.model.errors import InvalidSetting
from seapost.runtime.serving.submissions import Answers, once
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

View = Callable[[Visit], Awaitable[Response]]

VIEWS_MAX: Final = 4
"""Views that run at once. This bounds the console's database connections."""
QUEUE_SECONDS: Final = 15
ACTION_BYTES_MAX: Final = 400_000
"""The form of an action can name 10,000 events."""
_HEADERS: Final = {
    "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "cache-control": "no-store",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "referrer-policy": "same-origin",
    "x-content-type-options": "nosniff",
}
_ASSETS: Final = {
    "/static/layout.css": "text/css",
    "/static/components.css": "text/css",
    "/static/console.js": "text/javascript",
    "/static/htmx-2.0.11/htmx.min.js": "text/javascript",
    "/static/logo.svg": "image/svg+xml",
}
_LOGOUT_NOT_STORED: Final = (
    "You are logged out here, but the database did not store that. Another process with the same token, or this one "
    "after a restart, accepts a copy of your cookie for up to twelve hours. Changing the token ends all logins."
)
_log = get_logger("seapost.console")


@dataclass(frozen=True, slots=True)
class Section:
    """A navigation entry and its views.

    Attributes:
        pages: GET views by path, such as `/tasks/{task_id}`. The entry links to the first.
        actions: POST views. The shell checks the CSRF token and the `actions` permission.
        answers: internal. With it, a form that is submitted twice runs its action once, and a logout reaches
            other processes.
        group: the heading above the entry.
        icon: a name from `templates/icons.html`.
        package: the package whose `templates` directory the views use.
        base: a path before all of its paths and links, so that the same pages can serve several databases. Sections
            with the same base fold into one navigation entry, named by `group`.
    """

    title: str
    pages: Mapping[str, View]
    _: KW_ONLY
    actions: Mapping[str, View] = field(default_factory=dict[str, View])
    answers: Answers | None = None
    group: str = ""
    icon: str = "list"
    package: str = "seapost.console"
    base: str = ""

    @property
    def path(self) -> str:
        """The path of the first page."""
        return self.base + next(iter(self.pages))


class Console:
    """An ASGI application that serves these sections.

    Args:
        prefix: the path under which a reverse proxy publishes it. A mount point is detected without this.
        lifespan: opens and closes what the views need. Starlette does not run it for a mounted application.
    """

    def __init__(
        self,
        sections: Sequence[Section],
        *,
        access: Access,
        title: str = "Seapost",
        prefix: str = "",
        lifespan: Callable[[], AbstractAsyncContextManager[None]] = nullcontext,
    ) -> None:
        if not re.fullmatch(r"(/[\w~-][\w.~-]*)*/?", prefix, re.ASCII):
            raise InvalidSetting("prefix: must be a path such as /ops/seapost.")
        if not sections or not all(section.pages for section in sections):
            raise InvalidSetting("sections: must not be empty, and each must have a page.")
        self.access = access
        self.lifespan = lifespan
        self.prefix = prefix.rstrip("/")
        self._home = sections[0].path
        self._slots = asyncio.Semaphore(VIEWS_MAX)
        answers = next((section.answers for section in sections if section.answers), None)
        # No other process has a random token.
        self._logouts = partial(self._ask, answers) if answers and not access.token_is_random else None
        self._routes = [
            (method, compile_path(section.base + path)[0], section, view)
            for section in sections
            for method, views in (("GET", section.pages), ("POST", section.actions))
            for path, view in views.items()
        ]
        packages = dict.fromkeys(["seapost.console", *(section.package for section in sections)])
        self._templates = Environment(
            loader=ChoiceLoader([PackageLoader(package) for package in packages]),
            autoescape=True,
            auto_reload=False,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.filters.update(FILTERS)
        version = sha256(b"".join(map(_asset, _ASSETS))).hexdigest()[:12]
        shell = {"title": title, "sections": sections, "version": version, "has_login": access.authenticate is None}
        cast("dict[str, object]", self._templates.globals)["shell"] = shell

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] != "http":
            await Router(lifespan=lambda _: self.lifespan())(scope, receive, send)  # also closes WebSockets
            return
        prefix = self.prefix or scope.get("root_path", "").rstrip("/")
        visit = Visit(Request(scope, receive), self._templates, prefix=prefix, path=self._path(scope))
        try:
            response = await self._respond(visit)
        except ClientDisconnect:
            return
        except Exception as error:  # noqa: BLE001 - every failure gets a page with the security headers
            if (problem := problem_of(error)) is None:
                _log.error(LogEvent.REQUEST_FAILED, exc_info=error)
                problem = Problem(500, "This page failed", f"Unexpected {type(error).__name__}. See the server's log.")
            response = visit.render("problem.html", problem=problem)
            response.status_code = problem.status
        for name, value in _HEADERS.items():
            response.headers.setdefault(name, value)
        await response(scope, receive, send)

    def _path(self, scope: Scope) -> str:
        """The path within the console, whether or not a proxy has stripped the prefix."""
        path: str = scope["path"]
        root: str = scope.get("root_path", "").rstrip("/")
        if not root and any(pattern.match(path) for _, pattern, _, _ in self._routes):
            return path  # a page's own path may begin like the prefix
        for prefix in (root, root.removeprefix(scope.get("app_root_path", "")), self.prefix):
            if prefix and f"{path}/".startswith(f"{prefix}/"):
                return path.removeprefix(prefix) or "/"
        return path

    async def _respond(self, visit: Visit) -> Response:
        try:
            self.access.check_host(visit.request)
        except Problem as problem:  # plain text, because the style sheets would be refused too
            return PlainTextResponse(f"{problem.title}. {problem.detail}\n", problem.status)
        if visit.path in _ASSETS:
            return Response(_asset(visit.path), 200, {"cache-control": "max-age=86400"}, _ASSETS[visit.path])
        if self.access.authenticate is None and visit.path in ("/login", "/logout"):
            return await self._session(visit)
        user = await self.access.identify(visit.request, visit.prefix, self._logouts)
        if isinstance(user, Response):
            return user
        if user is None:
            if self.access.authenticate is not None:
                raise Problem(403, "Access denied", "Log in to the application as a user who may open this console.")
            return _login_page(visit, visit.here() if visit.request.method == "GET" else "")
        visit.user = user
        try:
            return await self._dispatch(visit)
        except Exception as error:
            problem = problem_of(error)
            if problem is None or problem.status != 400 or (back := visit.returned(problem.detail)) is None:  # noqa: PLR2004
                raise
        response = await self._dispatch(back)
        response.status_code = 400
        return response

    async def _dispatch(self, visit: Visit) -> Response:
        wanted = "GET" if visit.request.method == "HEAD" else visit.request.method
        allowed: list[str] = []
        for method, pattern, section, view in self._routes:
            if match := pattern.match(visit.path):
                if method == wanted:
                    visit.section, visit.base, visit.path_params = section.path, section.base, match.groupdict()
                    return await self._run(view, visit, section.answers)
                allowed.append(method)
        if allowed:
            return PlainTextResponse("Method not allowed.\n", 405, {"allow": ", ".join(allowed)})
        if visit.path == "/":
            return visit.redirect(visit.url(self._home))
        raise Problem(404, "Not found", "The console has no page at this address.")

    async def _run(self, view: View, visit: Visit, answers: Answers | None) -> Response:
        if is_action := visit.request.method == "POST":
            visit.require("actions")
            await visit.read_form(bytes_max=ACTION_BYTES_MAX)
        async with self._slot():
            if is_action and answers and visit.get("_once"):
                return await _act_once(view, visit, answers)
            return await view(visit)

    async def _ask(self, answers: Answers, form: UUID, answer: str | None) -> str | None:
        async with self._slot():
            return await answers(form, answer)

    @asynccontextmanager
    async def _slot(self) -> AsyncGenerator[None]:
        try:
            async with asyncio.timeout(QUEUE_SECONDS):
                await self._slots.acquire()
        except TimeoutError:
            raise Problem(503, "The console is busy", "Earlier requests are still waiting for the database.") from None
        try:
            yield
        finally:
            self._slots.release()

    async def _session(self, visit: Visit) -> Response:
        home, cookie = visit.url("/"), cookie_name(visit.request, "session", visit.prefix)
        if visit.request.method == "POST":
            await visit.read_form()
            if visit.path == "/logout":
                is_stored = await self.access.sessions.end(visit.request.cookies.get(cookie, ""), self._logouts)
                response = visit.redirect(home, "" if is_stored else _LOGOUT_NOT_STORED)
                visit.set_cookie(response, cookie, "", seconds=0)
                return response
        token, target = visit.get("token") or "", visit.get("next") or home
        if not self.access.accepts(token.strip()):
            return _login_page(visit, target, refused=bool(token))
        # The target is rebuilt as a link of this console, so it cannot lead to another site.
        path, _, query = target.removeprefix(home).partition("?")
        response = visit.redirect(visit.url(unquote(path), **dict(parse_qsl(query))))
        visit.set_cookie(response, cookie, self.access.sessions.begin(), seconds=SESSION_SECONDS)
        return response


async def _act_once(view: View, visit: Visit, answers: Answers) -> Response:
    async def act() -> tuple[str, str]:
        response = await view(visit)
        assert isinstance(response, Answer), "an action must end in visit.redirect; a preview is a GET page"  # noqa: S101
        return response.url, response.notice

    return visit.redirect(*await once(answers, (visit.user.name, visit.path, visit.fields), act))


def _login_page(visit: Visit, target: str, *, refused: bool = False) -> Response:
    response = visit.render("login.html", target=target, refused=refused)
    response.status_code = 401
    response.headers.update({"www-authenticate": "Bearer", "hx-refresh": "true"})
    return response


@cache
def _asset(path: str) -> bytes:
    return files("seapost.console").joinpath(path.lstrip("/")).read_bytes()
