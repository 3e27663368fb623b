"""A destination's NATS permissions, as the guide lists them and as release 0.2.0 listed them."""

import re

from tests.kit.documents import ROOT

RELEASED = """
- Publish and subscribe: `seapost.billing.>` and `_INBOX.>`.
- Publish: `$JS.API.STREAM.*.S`, `$JS.API.CONSUMER.*.S.>`, `$JS.API.CONSUMER.*.*.S.>` and `$JS.ACK.S.>`.
"""


def documented_permissions(name, kind="requests", guide=None):
    """The subjects that the user of the destination `name` may publish and subscribe to."""
    guide = guide or (ROOT / "docs/guides/nats.md").read_text()

    def subjects(label):
        item = re.search(rf"^- {label}: (.*(?:\n  .*)*)", guide, re.MULTILINE)[1].replace("billing", name)
        return re.findall(r"`([^`]+)`", re.sub(r"\bS\b", f"seapost_{name}_{kind}", item))

    both = subjects("Publish and subscribe")
    return {"publish": both + subjects("Publish"), "subscribe": both}
