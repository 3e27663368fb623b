"""The requests of the subscription management interface (section 15)."""

from collections.abc import Sequence
from typing import Final

from orbit.sdk.addresses import segment
from orbit.sdk.answers import reading, reading_page
from orbit.sdk.requests import Call, get, keyed
from orbit.sdk.values import Delivery, Page, Subscription

ROOT: Final = "/v1/event-subscriptions"


def create_subscription(
    *,
    name: str,
    queue: str,
    types: Sequence[str] | None = None,
    from_sequence: int | None = None,
    max_pending: int | None = None,
    max_attempts: int | None = None,
    exist_ok: bool = False,
    idempotency_key: str | None = None,
) -> Call[Subscription]:
    """Subscribe to a queue's future results, or those after `from_sequence` (0 for the whole journal).

    With `exist_ok`, returns this credential's subscription of that name, or raises Conflict if its settings differ.
    """
    members = {
        "name": name,
        "queue": queue,
        "types": None if types is None else list(types),
        "from_sequence": from_sequence,
        "max_pending": max_pending,
        "max_attempts": max_attempts,
        "exist_ok": exist_ok or None,  # sending false would change the fingerprint of a repeated request (IDM-10)
    }
    return keyed(ROOT, reading(Subscription), members, idempotency_key)


def get_subscription(subscription_id: str) -> Call[Subscription]:
    """Get a subscription. Its `cursor_sequence` is the journal scan position, not the acknowledged position."""
    return get(_one(subscription_id), reading(Subscription))


def list_subscriptions(
    *, status: str | None = None, queue: str | None = None, limit: int = 50, cursor: str | None = None
) -> Call[Page[Subscription]]:
    """List a page of the credential's subscriptions, oldest first."""
    return get(ROOT, reading_page(Subscription), status=status, queue=queue, limit=limit, cursor=cursor)


def pause_subscription(
    subscription_id: str, *, expected_revision: int, reason: str | None = None, idempotency_key: str | None = None
) -> Call[Subscription]:
    """Pause new deliveries; ACKs are still accepted. Raises Conflict if the revision has changed."""
    return _change("pause", subscription_id, expected_revision, reason, idempotency_key)


def resume_subscription(
    subscription_id: str, *, expected_revision: int, reason: str | None = None, idempotency_key: str | None = None
) -> Call[Subscription]:
    """Resume deliveries from the paused position. Raises Conflict if the revision has changed."""
    return _change("resume", subscription_id, expected_revision, reason, idempotency_key)


def close_subscription(
    subscription_id: str,
    *,
    expected_revision: int,
    reason: str,
    discard: bool = False,
    idempotency_key: str | None = None,
) -> Call[Subscription]:
    """Close permanently, freeing the slot and name. Raises Conflict if results are unacknowledged, unless `discard`."""
    members = {"expected_revision": expected_revision, "reason": reason, "discard": discard}
    return keyed(f"{_one(subscription_id)}/close", reading(Subscription), members, idempotency_key)


def rebind_subscription(
    subscription_id: str,
    *,
    expected_revision: int,
    new_credential_id: str,
    reason: str,
    idempotency_key: str | None = None,
) -> Call[Subscription]:
    """Give a subscription to another credential of the application. Needs the action `events:rebind`."""
    members = {"expected_revision": expected_revision, "reason": reason, "new_credential_id": new_credential_id}
    return keyed(f"{_one(subscription_id)}/rebind", reading(Subscription), members, idempotency_key)


def list_deliveries(
    subscription_id: str, *, states: Sequence[str] = (), limit: int = 50, cursor: str | None = None
) -> Call[Page[Delivery]]:
    """List a page of deliveries in sequence order. An expired lease may still show as `LEASED`."""
    path = f"{_one(subscription_id)}/deliveries"
    return get(path, reading_page(Delivery), state=list(states), limit=limit, cursor=cursor)


def get_delivery(subscription_id: str, delivery_id: str) -> Call[Delivery]:
    """Get a delivery, without its result or lease secret."""
    return get(_delivery(subscription_id, delivery_id), reading(Delivery))


def list_exhausted(subscription_id: str, *, limit: int = 50, cursor: str | None = None) -> Call[Page[Delivery]]:
    """List a page of deliveries with no attempts left. They remain until `retry_delivery` or a late ACK."""
    return get(f"{_one(subscription_id)}/exhausted", reading_page(Delivery), limit=limit, cursor=cursor)


def retry_delivery(
    subscription_id: str,
    delivery_id: str,
    *,
    expected_revision: int,
    reason: str,
    additional_attempts: int,
    idempotency_key: str | None = None,
) -> Call[Delivery]:
    """Allow more attempts for an exhausted delivery. Raises Conflict if it is not exhausted or has changed."""
    members = {"expected_revision": expected_revision, "reason": reason, "additional_attempts": additional_attempts}
    return keyed(f"{_delivery(subscription_id, delivery_id)}/retry", reading(Delivery), members, idempotency_key)


def _one(subscription_id: str) -> str:
    return f"{ROOT}/{segment(subscription_id)}"


def _delivery(subscription_id: str, delivery_id: str) -> str:
    return f"{_one(subscription_id)}/deliveries/{segment(delivery_id)}"


def _change(
    verb: str, subscription_id: str, expected_revision: int, reason: str | None, key: str | None
) -> Call[Subscription]:
    members = {"expected_revision": expected_revision, "reason": reason}
    return keyed(f"{_one(subscription_id)}/{verb}", reading(Subscription), members, key)
