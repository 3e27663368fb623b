"""The routes under /v1. Their docstrings appear in the OpenAPI document."""

from typing import Final

from fastapi import APIRouter

from oceanway.api.routes import accounts, corrections, limits, payments, prices, records, runs

router: Final = APIRouter()
for _area in (accounts, payments, limits, prices, runs, corrections, records):
    router.include_router(_area.router)
