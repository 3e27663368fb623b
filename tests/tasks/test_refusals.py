"""Why an argument or a kept value is refused, and what the refusal costs."""

import math

import pytest
from pydantic import BaseModel, field_validator

import seapost
from seapost.errors import ContractError, LimitExceeded
from seapost.testing import run_until_idle

pytestmark = pytest.mark.req("TSK-02", "TSK-08")

READ = []


class Sheet(BaseModel):
    """Counts how often it is validated."""

    text: str

    @field_validator("text")
    @classmethod
    def count(cls, text):
        """Note the call."""
        READ.append(len(text))
        return text


def test_an_oversized_argument_or_value_is_never_read_back(database):
    """Reading takes many times the size. One that fits is read once."""
    jobs, small, large = seapost.Queue(), Sheet(text="x"), Sheet(text="x" * 2**20)

    @jobs.task(keep_result=True)
    def render(sheet: Sheet | None) -> Sheet:  # noqa: ARG001
        return large

    READ.clear()
    with pytest.raises(LimitExceeded, match="Save the large arguments of render elsewhere"):
        render.event(large)
    render.event(small)
    database.route(jobs)
    connection = database.connect()
    call = render.enqueue(connection, None)
    run_until_idle(connection, jobs)
    assert "the limit is 1,048,576" in render.result(connection, call).error
    assert READ == [1]


@pytest.mark.parametrize("row", [{"price": math.nan}, {"prices": [1.5, math.nan]}])
def test_the_refusal_of_a_nan_names_it(database, row):
    """In an argument and in a kept value, with its place."""
    jobs = seapost.Queue()

    @jobs.task(keep_result=True)
    def store(given: dict) -> dict:  # noqa: ARG001
        return row

    with pytest.raises(ContractError, match=r"`given\.price.*JSON has no NaN; use a finite number or None"):
        store.event(row)
    database.route(jobs)
    connection = database.connect()
    call = store.enqueue(connection, {})
    run_until_idle(connection, jobs)
    assert "JSON has no NaN" in store.result(connection, call).error
