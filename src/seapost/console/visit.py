"""One request, as a view sees it."""

import secrets
from datetime import UTC, datetime
from typing import Final, Literal
from urllib.parse import parse_qsl, quote, unquote, urlencode
from uuid import UUID

from jinja2 import Environment
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from seapost.console.access import CSRF_COOKIE, User, check_csrf, cookie_name, csrf_cookie
from seapost.console.problems import Problem
from seapost.model.errors import InvalidSetting
from seapost.model.times import time_in

FORM_BYTES_MAX: Final = 16_384
NOTICE_BYTES_MAX: Final = 1_200
"""Quoted, a notice must fit into a cookie."""
VALUE_LENGTH_MAX: Final = 2_048
ANONYMOUS: Final = User("anonymous")


class Answer(RedirectResponse):
    """The end of an action: the page to show next, and what to say there."""

    def __init__(self, url: str, notice: str) -> None:
        super().__init__(url, 303)
        self.url, self.notice = url, notice


class Visit:
    """Gives a view its user and input, and builds its links and response.

    Attributes:
        path: the request's path within the console.
        prefix: the console's own path.
        section: the path of the current section.
        hidden: the paths of sections to leave out of the navigation.
        fields: the query parameters (GET) or form fields (POST).
        mistake: why a form of this page was refused, if the user has just submitted it.
    """

    def __init__(self, request: Request, templates: Environment, *, prefix: str, path: str) -> None:
        self.request = request
        self.user = ANONYMOUS
        self.prefix = quote(prefix)
        self.path = path
        self.section: str | None = None
        self.hidden: set[str] = set()
        self.base = ""
        self.path_params: dict[str, str] = {}
        self._templates = templates
        self._notice_cookie = cookie_name(request, "notice", self.prefix)
        self.fields = request.query_params.multi_items()
        self.mistake = ""
        self._refused: list[tuple[str, str]] = []
        self._form = ""

    def get(self, name: str) -> str | None:
        """A path parameter, or else a query parameter (GET) or form field (POST). None if absent or empty."""
        value = self.path_params.get(name) or dict(self.fields).get(name, "")
        if len(value) > VALUE_LENGTH_MAX or "\0" in value:
            raise InvalidSetting(f"{name}: must have at most {VALUE_LENGTH_MAX} characters and no NUL.")
        return value or None

    def text(self, name: str) -> str:
        """A required value."""
        if (value := self.get(name)) is None:
            raise InvalidSetting(f"{name}: must be given.")
        return value

    def uuid(self, name: str) -> UUID:
        """A required UUID."""
        try:
            return UUID(self.text(name).strip())
        except ValueError:
            raise InvalidSetting(f"{name}: must be a UUID.") from None

    def uuids(self, name: str) -> list[UUID]:
        """The UUIDs of a repeated parameter, or of one that separates them by spaces."""
        try:
            return [UUID(text) for key, value in self.fields if key == name for text in value.split()]
        except ValueError:
            raise InvalidSetting(f"{name}: must be UUIDs.") from None

    def time(self, name: str) -> datetime | None:
        """An optional ISO 8601 timestamp; UTC unless it has an offset."""
        return time_in(name, self.get(name))

    def require(self, permission: Literal["actions", "payloads"]) -> None:
        """Answer 403 unless the user has this permission."""
        if not getattr(self.user, permission):
            flag = "--allow-actions" if permission == "actions" else "--allow-payloads"
            detail = f"It is granted by `{flag}` or by the application's authentication hook."
            raise Problem(403, f"You need the {permission} permission", detail)

    def url(self, path: str, /, **query: object) -> str:
        """A link within the console, without the parameters that are None. Put arbitrary text in the query."""
        return self.root_url(self.base + path, **query)

    def root_url(self, path: str, /, **query: object) -> str:
        """Like `url`, but ignores the section's `base`."""
        encoded = urlencode({name: value for name, value in query.items() if value is not None})
        return f"{self.prefix}/{quote(path.lstrip('/'))}{'?' if encoded else ''}{encoded}"

    def here(self, **changes: object) -> str:
        """A link to this page with some query parameters changed; None removes one."""
        return self.root_url(self.path, **{**self.request.query_params, **changes})

    def returned(self, mistake: str) -> Visit | None:
        """A visit to the page whose form this request submitted, with the user's mistake and entries.

        A filter does not name its page, and returns to the first of its section.
        """
        filtered = self.section if self.request.method == "GET" and self.request.query_params else None
        path, _, query = (dict(self.fields).get("_page") or quote(filtered or "")).partition("?")
        if not path:
            return None
        request = Request({**self.request.scope, "method": "GET", "query_string": query.encode()})
        back = Visit(request, self._templates, prefix=unquote(self.prefix), path=unquote(path))
        back.user, back.mistake, back._refused = self.user, mistake, self.fields
        return back

    def open_form(self, name: str) -> dict[str, str]:
        """For `ui.form`: the hidden fields that identify a form and its page."""
        self._form = name
        query = [one for one in self.request.query_params.multi_items() if one[0] not in ("_form", "_page")]
        return {"_form": name, "_page": f"{quote(self.path)}?{urlencode(query)}"}

    def entered(self, name: str) -> list[str]:
        """For a template: a field's values in the open form if that was refused, and otherwise in the query."""
        was_refused = self._refused and dict(self._refused).get("_form", "") == self._form
        return [value for key, value in (self._refused if was_refused else self.fields) if key == name]

    def render(self, template: str, /, **context: object) -> Response:
        """Render a template, which also receives `visit`, `user`, `url` and `now`."""
        cookies = self.request.cookies
        known = csrf_cookie(self.request)
        csrf = known or secrets.token_hex(16)
        notice = "" if "hx-request" in self.request.headers else unquote(cookies.get(self._notice_cookie, ""))
        shell: dict[str, object] = {"visit": self, "user": self.user, "url": self.url, "now": datetime.now(UTC)}
        shell |= {"csrf": csrf, "once": secrets.token_hex(16)}
        page = self._templates.get_template(template).render(
            shell | context, notice=notice, logged_in=self.user is not ANONYMOUS
        )
        response = HTMLResponse(page.encode(errors="replace"))
        if csrf != known:
            self.set_cookie(response, CSRF_COOKIE, csrf)
        if notice:
            self.set_cookie(response, self._notice_cookie, "", seconds=0)
        return response

    def redirect(self, url: str, notice: str = "") -> Response:
        """Redirect to a link made by `url`, and show `notice` there once."""
        response = Answer(url, notice)
        if notice:
            self.set_cookie(
                response, self._notice_cookie, quote(notice.encode()[:NOTICE_BYTES_MAX], safe=""), seconds=60
            )
        return response

    def set_cookie(self, response: Response, name: str, value: str, *, seconds: int | None = None) -> None:
        """Set an HttpOnly cookie for the console's path."""
        secure = "https" in (self.request.scope.get("scheme"), self.request.headers.get("x-forwarded-proto"))
        response.set_cookie(name, value, seconds, path=self.prefix or "/", secure=secure, httponly=True)

    async def read_form(self, *, bytes_max: int = FORM_BYTES_MAX) -> None:
        """Read a POST body and check its CSRF token. The shell calls this before an action."""
        body = b""
        async for chunk in self.request.stream():
            body += chunk
            if len(body) > bytes_max:
                raise Problem(413, "Form too large", f"A form must have at most {bytes_max} bytes.")
        self.fields = parse_qsl(body.decode(errors="replace"))
        check_csrf(self.request, dict(self.fields).get("csrf", ""))
