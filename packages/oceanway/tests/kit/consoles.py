"""What the console's tests share: an installation's real logins, and forms that are filled in as a user does."""

import re
import secrets
from contextlib import contextmanager
from html import unescape

from psycopg import sql

from oceanway.installation.layout import Database
from oceanway.installation.logins import ensure_logins, processes_of
from oceanway.installation.settings import Settings


@contextmanager
def with_logins(pipeline, folder, **more):
    """Settings whose processes have their own logins in the pipeline's databases."""
    prefix = f"console_{secrets.token_hex(4)}"
    dsns = {name.value: one.dsn for name, one in pipeline.databases.items()}
    for name in Database:
        ensure_logins(dsns[name], name, folder, prefix)
    yield Settings.model_validate({"databases": dsns, "trust": {"folder": folder, "login_prefix": prefix}} | more)
    for name in Database:
        logins = sql.SQL(", ").join(sql.Identifier(one.login_under(prefix)) for one in processes_of(name))
        with pipeline.connect(name) as connection:
            connection.execute(sql.SQL("drop owned by {0}; drop role {0}").format(logins))


async def submit(browser, page, containing, **entries):
    """Submit the one form of a page whose markup contains this text, and return the response."""
    [form] = [one for one in re.findall(r"<form.*?</form>", page.text, re.DOTALL) if containing in unescape(one)]
    method, action = re.match(r'<form method="(\w+)" action="([^"]+)"', form).groups()
    hidden = {name: unescape(value) for name, value in re.findall(r'"hidden" name="(\w+)" value="([^"]*)"', form)}
    url, values = page.url.join(action), hidden | entries
    return await (browser.post(url, data=values) if method == "post" else browser.get(url, params=values))


async def confirm(browser, preview):
    """Press the button of a preview."""
    return await submit(browser, preview, "/reviews/decide")
