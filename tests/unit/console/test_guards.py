"""The checks that the shell applies to every section."""

import sys

import httpx
import pytest
from fastapi.security import HTTPBasic
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse, RedirectResponse
from starlette.routing import Mount

from seapost.console import Access, Console, Section, User, create_console
from seapost.console.serving import serving_in_background
from seapost.errors import InvalidSetting
from tests.kit.console import TOKEN, client, fields, links

pytestmark = pytest.mark.req("SEC-18")


async def whoami(visit):
    """Serves as both a page and an action."""
    return PlainTextResponse(visit.user.name)


async def broken(_visit):
    """Fails with application data in its message."""
    raise ValueError("card 4111")


def console(prefix="", **access):
    """A console without a database."""
    access = access if "authenticate" in access else {"token": TOKEN, "actor": "operator"} | access
    section = Section("Home", {"/": whoami, "/broken": broken}, actions={"/act": whoami})
    return Console([section], access=Access(**access), prefix=prefix)


@pytest.mark.skipif(sys.platform != "linux", reason="needs a second loopback address")
def test_the_printed_link_passes_the_host_check():
    """The address given as --host needs no --allow-host; other addresses do."""
    with serving_in_background(console(), host="127.0.0.2") as link, httpx.Client(trust_env=False, timeout=60) as http:
        assert http.get(link).status_code == 401
        assert http.get(link, headers={"Host": "127.0.0.3"}).status_code == 400


async def test_login_and_logout():
    """Only the token logs in. The login returns to the requested page and is valid wherever that token is."""
    browser = client(console(), "wrong")
    page = await browser.get("/?key=a%2Fb")
    assert page.status_code == 401
    for wrong in ("", "é", TOKEN[:-1]):
        assert (await browser.post("/login", data=fields(page) | {"token": wrong})).status_code == 401
    done = await browser.post("/login", data=fields(page) | {"token": TOKEN})
    assert done.headers["location"] == "/?key=a%2Fb"
    assert "HttpOnly; Max-Age=43200; Path=/; SameSite=lax" in done.headers["set-cookie"]
    for token, status in ((TOKEN, 200), (TOKEN + "2", 401)):
        other = client(console(token=token), None)
        other.cookies = browser.cookies
        assert (await other.get("/")).status_code == status
    cookies = httpx.Cookies(browser.cookies)
    await browser.post("/logout", data=fields(page))
    assert (await browser.get("/")).status_code == 401
    browser.cookies = cookies
    assert (await browser.get("/")).status_code == 401


async def test_consoles_on_one_host_keep_separate_logins():
    """A browser sends the cookies of `/` to every path, and those of one port to all."""
    other = TOKEN + "2"
    browser = client(Starlette(routes=[Mount("/q", console(token=other)), Mount("", console())]), None)
    inner, outer = fields(await browser.get("/q/")), fields(await browser.get("/"))
    assert (await browser.post("/login", data=outer | {"token": TOKEN})).status_code == 303
    assert (await browser.post("/q/login", data=inner | {"token": other})).status_code == 303

    async def statuses():
        return [(await browser.get(url)).status_code for url in ("/", "/q/", "http://127.0.0.1:81/")]

    assert await statuses() == [200, 200, 401]
    await browser.post("/q/logout", data=inner)
    assert await statuses() == [200, 401, 401]


async def test_a_session_expires(monkeypatch):
    """The server checks the expiry, even if the browser keeps the cookie."""
    monkeypatch.setattr("seapost.console.sessions.SESSION_SECONDS", -1)
    response = await client(console(), None).get(f"/login?token={TOKEN}", follow_redirects=True)
    assert (response.url.path, response.status_code) == ("/", 401)


async def test_a_login_stays_on_the_site():
    """No `next` redirects to another origin."""
    browser = client(console(), None)
    for target in ("//other.invalid", "https://other.invalid", "/\\other.invalid", "/%2Fother.invalid", "/\t/x"):
        location = (await browser.get("/login", params={"token": TOKEN, "next": target})).headers["location"]
        assert location[0] == "/"
        assert location[1] not in "/\\\t"


async def test_host_names():
    """A valid token does not help under an unknown host name."""
    browser = client(console(hosts=["Ops.example"]))
    for host in ("localhost:1", "[::1]:80", "OPS.example"):
        assert (await browser.get("/", headers={"host": host})).status_code == 200
    for host in ("", "other.invalid", "localhost.other.invalid", "localhost:1@other.invalid", "[::1"):
        assert (await browser.get("/", headers={"host": host})).status_code == 400


async def test_an_action_needs_its_permission():
    """Neither the default nor the payloads permission allows it."""
    for granted, status in (({}, 403), ({"payloads": True}, 403), ({"actions": True}, 200)):
        browser = client(console(**granted))
        assert (await browser.post("/act", data=fields(await browser.get("/login")))).status_code == status


async def test_csrf():
    """An action needs a POST of bounded size with the form's token, from the same origin."""
    browser = client(console(actions=True))
    assert (await browser.post("/act")).status_code == 403
    form = fields(await browser.get("/login"))
    for data, headers, status in (
        (form, {"origin": "http://127.0.0.1"}, 200),
        ({"csrf": "é"}, {"sec-fetch-site": "same-origin"}, 403),
        (form, {"origin": "http://127.0.0.1:81"}, 403),
        (form, {"origin": "null"}, 403),
        (form, {"sec-fetch-site": "same-site"}, 403),
        (form | {"case": "x" * 400_000}, {}, 413),
    ):
        assert (await browser.post("/act", data=data, headers=headers)).status_code == status
    assert (await browser.get("/act", params=form)).status_code == 405


async def test_the_hook_decides(monkeypatch):
    """It replaces the token, and only a `User` gets in."""
    monkeypatch.setenv("SEAPOST_CONSOLE_TOKEN", TOKEN)
    answers = {200: User("li"), 403: None, 307: RedirectResponse("/sso"), 500: True}

    def hook(request):
        return answers[int(request.query_params["case"])]

    async def async_hook(request):
        return hook(request)

    for authenticate in (hook, async_hook):
        browser = client(console(authenticate=authenticate))
        for status in answers:
            assert (await browser.get(f"/?case={status}")).status_code == status
        assert (await browser.get(f"/login?case=403&token={TOKEN}")).status_code == 403
        assert (await browser.get("/")).status_code == 500
    challenge = await client(console(authenticate=HTTPBasic())).get("/")
    assert (challenge.status_code, challenge.headers["www-authenticate"]) == (401, "Basic")


async def test_errors_keep_the_headers_and_hide_messages():
    """No response is cacheable or allows inline code."""
    browser = client(console())
    for path, status in (("/", 200), ("/broken", 500), ("/static/%2E%2E/app.py", 404)):
        response = await browser.get(path)
        assert (response.status_code, response.headers["cache-control"]) == (status, "no-store")
        assert response.headers["content-security-policy"].startswith("default-src 'none'; script-src 'self';")
        assert "card 4111" not in response.text


@pytest.mark.parametrize("setup", ["mount", "proxy", "stripping proxy", "mount behind a stripping proxy"])
async def test_a_path_prefix(setup):
    """Links, assets, redirects and cookies stay under the public path."""
    app, inner = {
        "mount": (Starlette(routes=[Mount("/ops/q", console())]), "/ops/q"),
        "proxy": (console("/ops/q/"), "/ops/q"),
        "stripping proxy": (console("/ops/q"), ""),
        "mount behind a stripping proxy": (Starlette(routes=[Mount("/q", console("/ops/q"))]), "/q"),
    }[setup]
    browser = client(app)
    login = await browser.get(f"{inner}/login?token={TOKEN}", headers={"x-forwarded-proto": "https"})
    assert login.headers["location"] == "/ops/q/"
    assert "Path=/ops/q; SameSite=lax; Secure" in login.headers["set-cookie"]
    found = links(await browser.get(f"{inner}/missing"))
    assert len(found) > 5
    for link in found:
        assert link.startswith("/ops/q/")
        assert (await browser.get(inner + link.removeprefix("/ops/q"))).status_code == 200


@pytest.mark.parametrize(
    ("build", "field"),
    [
        (lambda: Access(token=""), "token"),
        (lambda: Access(hosts="ops"), "hosts"),
        (lambda: Access(hosts=["*"]), "hosts"),
        (lambda: Access(authenticate=whoami, actions=True), "authenticate"),
        (lambda: User("li", actions="false"), "User.actions"),
        (lambda: console("//other.invalid"), "prefix"),
        (lambda: create_console("dbname=shop"), "access"),
    ],
)
def test_invalid_settings(build, field, monkeypatch):
    """The error names the argument."""
    monkeypatch.delenv("SEAPOST_CONSOLE_TOKEN", raising=False)
    with pytest.raises(InvalidSetting, match=f"^{field}"):
        build()
