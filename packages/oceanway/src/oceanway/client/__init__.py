"""The Python client of OceanWay's HTTP API."""

from oceanway.client.async_calls import AsyncMeteredCall
from oceanway.client.async_client import AsyncClient
from oceanway.client.client import Client, MeteredCall
from oceanway.client.errors import (
    ApiError,
    Conflict,
    InsufficientFunds,
    InvalidRequest,
    LimitExceeded,
    NotFound,
    Unavailable,
)
from oceanway.wire import (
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
from oceanway.wire.limits import SpendingLimit
from oceanway.wire.payments import Payment, UnbookedPayment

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
    "LimitExceeded",
    "Line",
    "MeteredCall",
    "NotFound",
    "Payment",
    "Period",
    "PriceBook",
    "RecordResult",
    "Run",
    "RunPage",
    "SimilarRecords",
    "SpendingLimit",
    "Statement",
    "TagTotal",
    "TagTotals",
    "Unavailable",
    "UnbookedPayment",
    "UsageRecord",
]
