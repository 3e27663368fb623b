"""Requests a mounted console's pages in process, and reads them as a user does."""

import re
from collections import deque
from html import unescape

import httpx
from starlette.applications import Starlette
from starlette.routing import Mount

from tests.kit.console import links


def mounted(console):
    """A logged-in client of an application that mounts the console at /ops."""
    return httpx.AsyncClient(
        transport=httpx.ASGITransport(Starlette(routes=[Mount("/ops", console)])),
        base_url="http://127.0.0.1/ops",
        headers={"authorization": f"Bearer {console.access.token}"},
        follow_redirects=True,
    )


def visible(markup):
    """The text of some HTML, with single spaces."""
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", markup)).split())


async def read(client, path, status=200, **query):
    """The text of a page that must have this status."""
    response = await client.get(path, params=query or None)
    assert response.status_code == status, visible(response.text)
    return visible(response.text)


async def all_rows(client, path, **query):
    """The cells of every table row, following the links to the next page."""
    rows, response = [], await client.get(path, params=query or None)
    for _ in range(50):
        assert response.status_code == 200, visible(response.text)
        cells = (re.findall(r"<td.*?</td>", row, re.DOTALL) for row in response.text.split("<tr>"))
        rows += [[visible(cell) for cell in row] for row in cells if row]
        if not (link := re.search(r'rel="next" href="([^"]+)"', response.text)):
            return rows
        response = await client.get(response.url.join(unescape(link[1])))
    raise AssertionError("the pages do not end")


async def crawl(client, *starts, pages_max=1_500):
    """Follow every link of a `mounted` console from these paths. Return each page's HTML by URL; no link may fail."""
    pending, pages = deque(client.build_request("GET", path).url for path in starts or ["/"]), {}
    seen = {*pending}
    while pending:
        response = await client.get(url := pending.popleft())
        assert response.status_code == 200, (str(url), visible(response.text))
        if "html" in response.headers["content-type"]:
            pages[str(url)] = response.text
            found = {response.url.join(link) for link in links(response)} - seen
            seen |= found
            pending += sorted((one for one in found if one.host == url.host), key=str)
        assert len(seen) <= pages_max, f"the links do not end: {url}"
    return pages
