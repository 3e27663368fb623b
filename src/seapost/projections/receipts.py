"""Builds receipts from a template when their type has no custom fields.

Building receipts through their class costs as much as the rest of a set-based batch. Without custom fields, the
candidates of one event type and schema version differ only in event ID and digest, so one sample is the template
for all. The first real receipt of each such pair is also built through the class, and compared.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from seapost.contracts.receipts import Receipt
from seapost.inbox.receipts.writing import ReceiptSubject
from seapost.model.errors import ContractError

if TYPE_CHECKING:
    from seapost.inbox.deciding.receipts import DecidedReceipts

_EVENT_ID: Final = "00000000-0000-7000-8000-00000000feed"
_DIGEST: Final = "feed" * 16


class ReceiptTemplates:
    """Writes the candidates of receipts that depend only on their event.

    Args:
        receipts: the receipt writer of the projection's inbox.
        model: the receipt type.
    """

    def __init__(self, receipts: DecidedReceipts, model: type[Receipt]) -> None:
        self._receipts = receipts
        self._model = model
        self._templates: dict[tuple[str, str], bytes] = {}

    def candidate(self, subject: ReceiptSubject, committed_at: str) -> bytes:
        """The canonical bytes that the digest of the receipt covers.

        Raises:
            ContractError: the template's output differs from the class's.
        """
        pair = (subject.event_type, subject.schema_version)
        template = self._templates.get(pair)
        if template is not None:
            return _filled(template, subject)
        sample = ReceiptSubject(_EVENT_ID, subject.event_type, subject.schema_version, _DIGEST)
        template = self._assembled(sample, committed_at)
        candidate = self._assembled(subject, committed_at)
        if _filled(template, subject) != candidate:
            message = f"{self._model.__name__} cannot be built from its event alone; pass make_receipt"
            raise ContractError(message, rule="receipt_template")
        self._templates[pair] = template
        return candidate

    def _assembled(self, subject: ReceiptSubject, committed_at: str) -> bytes:
        return self._model.assemble(**self._receipts.common(subject, committed_at)).candidate_bytes()


def _filled(template: bytes, subject: ReceiptSubject) -> bytes:
    event_id, digest = subject.event_id.encode(), subject.digest.encode()
    return template.replace(_EVENT_ID.encode(), event_id).replace(_DIGEST.encode(), digest)
