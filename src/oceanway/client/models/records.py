"""Past usage."""

from __future__ import annotations

from typing import Literal

from pydantic import Field

from oceanway.client.models.fields import (
    BATCH_MAX,
    Instant,
    Number,
    OwnRun,
    Problem,
    RequestBody,
    ResponseBody,
    Usage,
)
from oceanway.client.models.runs import Priced


class UsageRecord(Priced):
    """Usage that has already happened."""

    usage: Usage
    occurred_at: Instant | None = Field(default=None, description="Decides the statement period. Default: now.")


class UsageBatch(RequestBody):
    """Usage records, each of which is accepted or rejected."""

    records: list[UsageRecord] = Field(min_length=1, max_length=BATCH_MAX)
    combine: bool = Field(default=False, description="Bill records of one account, price book and minute as one run.")
    own_run: OwnRun = False


class RecordResult(ResponseBody):
    """What became of a usage record."""

    id: str
    status: Literal["accepted", "duplicate", "rejected"]
    run: str | None = None
    amount: Number | None = None
    currency: str | None = None
    problem: Problem | None = None
