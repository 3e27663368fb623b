"""The shell's handling of forms: one action for all submissions, and a return to the form after a mistake."""

import asyncio
from functools import partial

import pytest
from jinja2 import ChoiceLoader, DictLoader

from seapost.console import Access, Console, Section
from seapost.errors import InvalidSetting
from seapost.runtime import Operator
from seapost.runtime.serving.submissions import outbox_answers
from tests.kit.console import TOKEN, fields
from tests.kit.html_pages import mounted, visible

pytestmark = pytest.mark.req("RTY-06")

PAGE = """{% extends "base.html" %}{% block title %}Refunds{% endblock %}{% block content %}
{% for id in "ab" %}{% call ui.form("/refund", {"id": id}, id=id) %}{{ ui.input("amount", "Amount") }}{% endcall %}
{% endfor %}
{% endblock %}"""


@pytest.fixture
async def shop(database, monkeypatch):
    """Clients of two consoles that share only the database, and the refunds that they made."""
    refunds = []

    async def show(visit):
        return visit.render("refunds.html")

    async def refund(visit):
        if not visit.text("amount").isdigit():
            raise InvalidSetting("amount: must be a number.")
        refunds.append(visit.text("amount"))
        await asyncio.sleep(0.3)
        return visit.redirect(visit.url("/refunds"), f"Refunds so far: {len(refunds)}.")

    monkeypatch.setattr("seapost.console.app.ChoiceLoader", _with_page)
    answers = partial(outbox_answers, Operator(database.dsn).settings)
    section = Section("Refunds", {"/refunds": show}, actions={"/refund": refund}, answers=answers)
    one, two = (mounted(Console([section], access=Access(token=TOKEN, actions=True))) for _ in range(2))
    async with one, two:
        form = fields(await one.get("/refunds"))
        two.cookies = one.cookies
        yield one, two, form, refunds


def _with_page(others):
    return ChoiceLoader([DictLoader({"refunds.html": PAGE}), *others])


async def test_all_submissions_of_a_form_are_one_action_with_one_answer(shop):
    """They may overlap or not, in any process. A form that is rendered again is another action."""
    one, two, form, refunds = shop
    form["amount"] = "5"
    pages = await asyncio.gather(one.post("/refund", data=form), two.post("/refund", data=form))
    for page in (*pages, await two.post("/refund", data=form)):
        assert "Refunds so far: 1." in page.text
    assert refunds == ["5"]
    assert "Refunds so far: 2." in (await one.post("/refund", data=fields(pages[0]) | {"amount": "5"})).text


async def test_a_mistake_returns_to_its_form_with_the_entries(shop):
    """Only the submitted form is filled in, and a refused submission leaves no answer."""
    one, _, form, refunds = shop
    for _ in range(2):
        page = await one.post("/refund", data=form | {"amount": "<five>"})
        assert page.status_code == 400
        assert "amount: must be a number. Refunds" in visible(page.text)
        assert ["&lt;five&gt;" in part for part in page.text.split('action="/ops/refund"')[1:]] == [False, True]
    assert refunds == []
