"""Stripe's webhook endpoint. A signature takes the place of an API key."""

from collections.abc import Sequence
from importlib import import_module
from typing import Final

from fastapi import HTTPException, Request
from pydantic import ValidationError
from starlette.concurrency import run_in_threadpool

from oceanway.api import payments, stripe_events
from oceanway.api.requests import BODY_BYTES_MAX, BODY_SECONDS_MAX, read_json
from oceanway.contracts.extras import needs
from seapost.errors import EventNotRoutable, InvalidSetting
from seapost.internal import Kind, Metric, SyncPool, get_logger, metrics, read_body

PATH: Final = "/v1/webhooks/stripe"
TOLERANCE_SECONDS: Final = 300
_REFUSED: Final = metrics.PROCESS.counter(
    Metric("oceanway_stripe_events_refused_total", Kind.COUNTER, "Requests refused by Stripe's endpoint.", ("reason",))
)

_log = get_logger(__name__)


class StripeEndpoint:
    """Answers with 200 only after the event is committed, or if it moves no money. Stripe repeats all others.

    Raises:
        InvalidSetting: there are secrets, but Stripe's library is not installed.
    """

    def __init__(
        self,
        pool: SyncPool,
        secrets: Sequence[str] = (),
        *,
        test_mode: bool = False,
        client_reference_id: bool | None = None,
    ) -> None:
        self._pool, self._secrets, self._test_mode, self._by_reference = pool, secrets, test_mode, client_reference_id
        for reason in ("signature", "other"):  # `increase()` misses the first increment of a new series
            _REFUSED.labels(reason)
        if secrets:
            try:
                self._stripe = import_module("stripe")
            except ImportError:
                raise InvalidSetting(needs("stripe.secrets: the endpoint", "stripe")) from None

    async def receive(self, request: Request) -> dict[str, str]:
        """Verify and book one event."""
        if not self._secrets:
            raise _refused(503, "stripe.secrets: must be set to the endpoint's signing secret.")
        body = await read_body(request, bytes_max=BODY_BYTES_MAX, seconds_max=BODY_SECONDS_MAX)
        return await run_in_threadpool(self._receive, body, request.headers.get("stripe-signature", ""))

    def _receive(self, body: bytes, signature: str) -> dict[str, str]:
        if not any(self._is_signed(body, signature, secret) for secret in self._secrets):
            rule = f"must be made with one of stripe.secrets, at most {TOLERANCE_SECONDS} seconds ago"
            raise _refused(400, f"Stripe-Signature: {rule}.", "signature")
        return self.take(read_json(body))

    def _is_signed(self, body: bytes, signature: str, secret: str) -> bool:
        try:
            self._stripe.WebhookSignature.verify_header(body.decode(), signature, secret, TOLERANCE_SECONDS)
        except self._stripe.SignatureVerificationError, ValueError, TypeError:
            return False
        return True

    def take(self, document: object) -> dict[str, str]:
        """Book an event whose signature has been verified."""
        try:
            event = stripe_events.StripeEvent.model_validate(document)
        except ValidationError as error:
            first = error.errors()[0]
            field = ".".join(map(str, first["loc"])) or "body"
            raise _refused(422, f"{field}: {first['msg']}. The endpoint takes snapshot events.") from None
        report = stripe_events.read(event, by_reference=self._by_reference)
        is_accepted = event.livemode or self._test_mode
        if report is None or (report.event.named_by == "nothing" and not is_accepted):
            return {"status": "ignored"}
        if not is_accepted:
            raise _refused(422, "livemode: must be true unless stripe.test_mode is set.")
        try:
            with self._pool.connection() as connection, connection.transaction():
                result = payments.report(connection, report)
        except Exception as error:
            if getattr(error, "sqlstate", None) != EventNotRoutable.sqlstate:
                raise
            raise _refused(503, "The active routes lack Stripe's events; run `oceanway init`.") from error
        answer = {"payment": report.event.payment_id}
        if result in {"booked", "failed", "ignored"}:
            return answer | {"status": result}
        if result in {"unpaid", "refunds_differ"}:  # the next event usually ends these
            return answer | {"status": "waiting"}
        _log.warning("payment_unbooked", payment=report.event.payment_id, cause=result)
        return answer | {"status": "unbooked", "cause": result}


def _refused(status: int, reason: str, label: str = "other") -> HTTPException:
    _REFUSED.labels(label).inc()
    _log.warning("stripe_event_refused", reason=reason)
    return HTTPException(status, reason)
