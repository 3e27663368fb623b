"""Sentry's real SDK with a transport that writes to a file. The SDK patches libraries, so it needs its own process."""

import json
from pathlib import Path
from typing import Any, Final

START: Final = """
import json, logging, os, sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration

class ToFile(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with open("events", "a") as file:
                file.write(json.dumps(event, default=str) + "\\n")

OPTIONS_OF_SENTRY = {
    "plain": {},
    "event_level": {"integrations": [LoggingIntegration(event_level=logging.ERROR)]},
    "no event_level": {"integrations": [LoggingIntegration(event_level=None)]},
    "only logs": {"integrations": [LoggingIntegration(event_level=logging.ERROR)], "auto_enabling_integrations": False},
}
sentry_sdk.init(transport=ToFile(), **OPTIONS_OF_SENTRY[os.environ.get("TRACKER", "event_level")])
sentry_sdk.set_tag("shop", "north")
sentry_sdk.add_breadcrumb(category="job", message="start-up")

def serve(customer):
    sentry_sdk.set_user({"id": customer})
    sentry_sdk.set_tag("customer", customer)
    sentry_sdk.add_breadcrumb(category="job", message=customer)
"""
"""Source that starts the SDK as `TRACKER` names, and defines `serve`, which tells it a customer."""


def events(folder: Path) -> list[dict[str, Any]]:
    """What the SDK has sent, without the quarantine's own error."""
    path = folder / "events"
    sent = map(json.loads, path.read_text().splitlines() if path.exists() else [])
    return [one for one in sent if one.get("logger") != "seapost.dispatcher"]


def customers(event: dict[str, Any]) -> tuple[str | None, str | None, list[str]]:
    """What `serve` has left on the event: its user, its tag and its breadcrumbs."""
    crumbs = [one["message"] for one in event.get("breadcrumbs", {}).get("values", []) if one.get("category") == "job"]
    return (event.get("user") or {}).get("id"), event["tags"].get("customer"), crumbs


def only(customer: str | None) -> tuple[str | None, str | None, list[str]]:
    """What `customers` gives after one call of `serve`, or after none."""
    return customer, customer, [customer] if customer else []


def raised(event: dict[str, Any]) -> str | None:
    """The class of the event's exception."""
    return event["exception"]["values"][-1]["type"] if "exception" in event else None


def stack(event: dict[str, Any]) -> list[str]:
    """The functions in the stack trace of the event's exception."""
    trace = event["exception"]["values"][-1].get("stacktrace") or {}
    return [frame["function"] for frame in trace.get("frames", [])]
