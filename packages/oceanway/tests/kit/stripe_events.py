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


def metadata(account, tenant):
    """The names that are given."""
    return {name: value for name, value in (("oceanway_account", account), ("oceanway_tenant", tenant)) if value}


def intent(payment, account, amount, *, tenant=None, at=0):
    """A payment intent that has succeeded."""
    subject = {"id": payment, "amount": amount, "amount_received": amount, "currency": "usd"}
    return event("payment_intent.succeeded", subject | {"metadata": metadata(account, tenant)}, at)


def priced(price, discount=0, tax=0):
    """The amounts of a checkout whose tax is added."""
    details = {"amount_discount": discount, "amount_shipping": 0, "amount_tax": tax}
    return {"amount": price, "amount_total": price - discount + tax, "total_details": details}


def checkout(payment, account, amount, *, tenant=None, step="completed", at=0, **fields):
    """A paid checkout in USD, which names its account in its metadata."""
    session = {
        "id": f"cs_{payment}",
        "object": "checkout.session",
        "mode": "payment",
        "payment_status": "paid",
        "payment_intent": payment,
        "currency": "usd",
        "amount_subtotal": amount,
        "amount_total": amount,
        "client_reference_id": None,
        "customer_details": {"email": "ana@shop.example"},
        "metadata": metadata(account, tenant),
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
