"""The way of a report from the client to its amount, without a database."""

import json
from decimal import Decimal

from oceanway.api import sources
from oceanway.client import InvalidRequest, operations
from oceanway.contracts.errors import InvalidValue
from oceanway.usage import reading


def amount(reported, prices):
    """What a call costs under the newest reading rules, or None if it is refused."""
    try:
        body = json.loads(operations.close_run("call", reported).content, parse_float=Decimal)
        return reading.cost(sources.read(body["usage"], prices, reading.WHOLE_RESPONSE, is_assumed=False), prices)
    except InvalidRequest, InvalidValue:
        return None
