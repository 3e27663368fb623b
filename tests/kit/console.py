"""A small application for the console's tests, and an HTTP client that needs no socket."""

import html
import re

import httpx

import seapost

TOKEN = "a-token-for-the-tests"


class OrderPlaced(seapost.Event, type="order.placed@1", producer="shop", aggregate="order"):
    """An event with free text and a field to mask."""

    note: str = ""
    password: str = ""


def route(database, *destinations):
    """Route orders to these destinations."""
    application = seapost.Application("shop")
    application.route(OrderPlaced, *destinations)
    database.route(application)


def place(database, key="17", revision=1, **fields):
    """Commit one order and return its event ID."""
    with database.connect() as connection:
        return seapost.append(connection, OrderPlaced(**fields), key=key, revision=revision)


def billing(error=None):
    """An inbox whose handler raises `error`, or else succeeds."""
    inbox = seapost.Inbox("billing")

    @inbox.consumer(OrderPlaced)
    def bill(_transaction, _event):
        if error is not None:
            raise error

    return inbox


def client(app, token=TOKEN):
    """A client of an ASGI application that keeps cookies and sends the token, if there is one."""
    headers = {"authorization": f"Bearer {token}"} if token else {}
    return httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://127.0.0.1", headers=headers)


def fields(response):
    """The prefilled form fields of a page."""
    return {name: html.unescape(value) for name, value in re.findall(r'name="(\w+)" value="([^"]*)"', response.text)}


def links(response):
    """The URLs that a page links to or loads."""
    return {html.unescape(url) for url in re.findall(r'(?:href|src|hx-get)="([^"#]+)"', response.text)}
