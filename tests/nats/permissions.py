"""A destination's NATS permissions, as the guide lists them and as release 0.2.0 listed them."""

import re

from tests.kit.documents import ROOT

RELEASED = """
- Publish and subscribe: `seapost.billing.>` and `_INBOX.>`.
- Publish: `$JS.API.STREAM.*.S`, `$JS.API.CONSUMER.*.S.>`, `$JS.API.CONSUMER.*.*.S.>` and `$JS.ACK.S.>`.
"""


def documented_permissions(name, kind="requests", guide=None):
    """The subjects that the user of the destination `name` may publish and subscribe to.

    For the kind `stream`, `orders` is the publisher and any other name a subscriber.
    """
    guide = guide or (ROOT / "docs/reference/brokers.md").read_text()

    def subjects(label):
        item = re.search(rf"^- {label}: (.*(?:\n  .*)*)", guide, re.MULTILINE)[1].replace("billing", name)
        stream = "seapost_orders_stream" if kind == "stream" else f"seapost_{name}_{kind}"
        return re.findall(r"`([^`]+)`", re.sub(r"\bS\b", stream, item))

    if kind == "stream":
        role = "A publisher publishes to" if name == "orders" else "The subscriber billing publishes to"
        return {"publish": subjects(role), "subscribe": subjects("Publishers and subscribers subscribe to")}
    both = subjects("Publish and subscribe")
    return {"publish": both + subjects("Publish"), "subscribe": both}
