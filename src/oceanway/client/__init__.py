"""The Python client of OceanWay's HTTP API."""

from oceanway.client.async_client import AsyncClient, AsyncMeteredCall
from oceanway.client.client import Client, MeteredCall
from oceanway.client.errors import ApiError, Conflict, InsufficientFunds, InvalidRequest, NotFound, Unavailable
from oceanway.client.models import (
    Account,
    Adjustment,
    Case,
    Entry,
    Import,
    Line,
    Period,
    PriceBook,
    RecordResult,
    Run,
    RunPage,
    SimilarRecords,
    Statement,
    TagTotal,
    TagTotals,
    UsageRecord,
)

__all__ = [
    "Account",
    "Adjustment",
    "ApiError",
    "AsyncClient",
    "AsyncMeteredCall",
    "Case",
    "Client",
    "Conflict",
    "Entry",
    "Import",
    "InsufficientFunds",
    "InvalidRequest",
    "Line",
    "MeteredCall",
    "NotFound",
    "Period",
    "PriceBook",
    "RecordResult",
    "Run",
    "RunPage",
    "SimilarRecords",
    "Statement",
    "TagTotal",
    "TagTotals",
    "Unavailable",
    "UsageRecord",
]
