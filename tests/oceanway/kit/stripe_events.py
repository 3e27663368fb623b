"""Stripe's events, with the fields that the types of its library have, and their signature."""

import hmac
import json
import secrets
import time

JSON = {"content-type": "application/json; charset=utf-8"}
START = 1_736_000_000
"""4 January 2025."""


def event(kind, subject, at=0, **fields):
    """A live event, `at` seconds after START."""
    envelope = {"id": f"evt_{secrets.token_hex(12)}", "object": "event", "type": kind, "livemode": True}
    return envelope | {"created": START + at, "data": {"object": subject}} | fields


def checkout(payment, account, amount, *, tenant=None, step="completed", at=0, **fields):
    """A paid checkout in USD."""
    session = {
        "id": f"cs_{payment}",
        "object": "checkout.session",
        "mode": "payment",
        "payment_status": "paid",
        "payment_intent": payment,
        "currency": "usd",
        "amount_subtotal": amount,
        "amount_total": amount,
        "client_reference_id": account,
        "customer_details": {"email": "ana@shop.example"},
        "metadata": {"oceanway_tenant": tenant} if tenant else {},
    }
    return event(f"checkout.session.{step}", session | fields, at)


def refund(payment, name, amount, *, status="succeeded", kind="refund.created", made=10, at=None, **fields):
    """One refund, which was created at `made`."""
    subject = {"id": name, "payment_intent": payment, "charge": f"ch_{payment}", "amount": amount, "currency": "usd"}
    return event(kind, subject | {"status": status, "created": START + made} | fields, made if at is None else at)


def refunded(payment, total, *, at=10, **fields):
    """A charge with the total of its refunds."""
    charge = {"id": f"ch_{payment}", "payment_intent": payment, "amount_refunded": total, "currency": "usd"}
    return event("charge.refunded", charge | fields, at)


def dispute(payment, amount, step="created", status="needs_response", *, at=100, moved=(), **fields):
    """A dispute, whose balance transactions have the amounts `moved`."""
    subject = {"id": f"du_{payment}", "payment_intent": payment, "charge": f"ch_{payment}", "currency": "usd"}
    subject |= {"amount": amount, "status": status, "balance_transactions": [{"amount": one} for one in moved]}
    return event(f"charge.dispute.{step}", subject | fields, at)


def signed(document, secret, age_seconds=0):
    """The `content` and `headers` of a delivery."""
    body, now = json.dumps(document, indent=2).encode(), int(time.time()) - age_seconds
    digest = hmac.new(secret.encode(), b"%d.%b" % (now, body), "sha256").hexdigest()
    return {"content": body, "headers": JSON | {"stripe-signature": f"t={now},v1={digest}"}}
