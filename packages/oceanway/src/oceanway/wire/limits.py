"""Spending limits."""

from datetime import datetime
from typing import Literal

from pydantic import Field

from oceanway.wire.fields import Amount, Number, RequestBody, ResponseBody, TagName, TagValue

LimitPeriod = Literal["day", "week", "month", "year"]


class LimitName(RequestBody):
    """Identifies one of an account's limits."""

    tag: TagName
    value: TagValue | None = Field(default=None, description="Null for the default, which limits each value apart.")
    period: LimitPeriod = "month"


class NewLimit(LimitName):
    """The most that the calls with a tag may cost in each calendar period."""

    amount: Amount
    time_zone: str | None = Field(
        default=None,
        pattern=r"^[A-Za-z0-9/_+-]{1,64}$",
        description="An IANA name. Default: the limit's own, then that of the last closed month, then UTC.",
    )
    new_tag: bool = Field(default=False, description="Accept a tag that none of the account's latest calls has.")


class SpendingLimit(ResponseBody):
    """A limit and its use in the present period, from `start` to just before `end`."""

    tag: str
    value: str | None = Field(description="Null for a default; its amounts are those of a value without calls.")
    period: LimitPeriod
    is_default: bool = Field(description="The value has no limit of its own for this tag and period.")
    time_zone: str
    start: datetime
    end: datetime
    currency: str
    amount: Number
    calls: int = Field(description="How many calls match. If it stays 0, check the spelling of tag and value.")
    spent: Number = Field(description="The cost of closed calls, including debt.")
    held: Number = Field(description="For each unsettled call, its reservation, or its reported cost if that is more.")
    remaining: Number = Field(description="The largest reservation that this limit admits now.")
