"""A standard receipt is stored without its JSON, and every reader gets the bytes that were written."""

import re
from collections.abc import Sequence
from hashlib import sha256
from uuid import UUID

import psycopg
import pytest

from seapost.inbox.receipts.writing import ConsumerReceiptWriter, ReceiptSubject
from seapost.store.inbox import NewReceipt, receipt_arguments
from tests.kit import builders
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel

DIGEST = builders.digest(b"event")
WRITERS = ("select seapost.inbox_record_v1(%b, %b, %b, %b, %b)", "select seapost.inbox_receive_v1(%b, %b, %b, %b, %b)")
COMPACT = "select event_id from seapost.inbox_receipt where receipt_candidate is null"


def _standard(consumer: str, destination: str, event_type: str = "order.placed@1", version: str = "1.2") -> NewReceipt:
    event_id, writer = builders.new_event_id(), ConsumerReceiptWriter(consumer, destination)
    subject = ReceiptSubject(str(event_id), event_type, version, DIGEST.hex())
    return NewReceipt(event_id, DIGEST, writer.reference(subject), writer.candidate(subject))


def _changed(old: bytes, new: bytes) -> NewReceipt:
    receipt = _standard("mail", "billing")
    assert old in receipt.candidate
    return receipt._replace(candidate=receipt.candidate.replace(old, new))


def _compact(kernel: Kernel) -> set[UUID]:
    return {row[0] for row in kernel.rows(COMPACT)}


def _assert_read_back(kernel: Kernel, consumer: str, receipts: Sequence[NewReceipt]) -> None:
    for event_id, event_digest, reference, candidate in receipts:
        digest, ids = sha256(candidate).digest(), (consumer, [event_id], [event_digest])
        assert kernel.row(
            "select receipt_ref, receipt_digest, receipt_candidate from seapost.inbox_receipts where event_id = %s",
            event_id,
        ) == (reference, digest.hex(), candidate)
        met = kernel.row("select * from seapost.inbox_meet_v1(%s, %s, %s)", *ids)
        assert (*met[1:4], met[5]) == ("duplicate", reference, candidate, event_digest)
        assert kernel.row("select * from seapost.inbox_receive_v1(%s, %s, %s, '{other}', '{other}')", *ids) == met
        assert kernel.row(
            "select * from seapost.inbox_read_v1(%s, %s, %s, %s, %s)",
            *(consumer, event_id, event_digest, reference, digest),
        ) == ("found", reference, candidate, met[4])
        looked_up = kernel.row("select * from seapost.inbox_lookup_v1(%s, null, null, %s)", consumer, event_id)
        assert looked_up == (candidate, met[4], True)


@pytest.mark.req("DLV-20")
def test_standard_receipts_are_stored_compactly_and_read_whole(lean_kernel: Kernel) -> None:
    """Both writers, with the shortest and longest names, several event types in a call, and a reference of its own."""
    for query in WRITERS:
        for consumer, destination in (("c", "d"), ("c" * 100, "d" * 100)):
            receipts = [
                _standard(consumer, destination, "t", "1"),
                _standard(consumer, destination, "t" * 198 + "@1", "1." * 15 + "11"),
                _standard(consumer, destination)._replace(receipt_ref="its own"),
            ]
            lean_kernel.rows(query, *receipt_arguments(consumer, receipts))
            assert _compact(lean_kernel) >= {one.event_id for one in receipts}
            _assert_read_back(lean_kernel, consumer, receipts)
    assert lean_kernel.rows("select distinct receipt_ref from seapost.inbox_receipt order by 1") == [
        ("its own",),
        (None,),
    ]


@pytest.mark.req("DLV-20")
def test_any_other_receipt_is_stored_whole(lean_kernel: Kernel) -> None:
    """One that differs from the standard text in any way, or that its columns contradict, is never rewritten."""
    receipts = [
        _changed(b'"applied"}', b'"applied"} '),
        _changed(b'"applied"', b'"ignored"'),
        _changed(b'"applied"', b'"applied","projectionName":"p"'),
        _changed(b'"mail"', b'"post"'),
        _changed(b"billing", b"bil\\u006cing"),
        _changed(b"billing", "größe".encode()),
        _changed(b"order", b"\xff\x00"),
        _standard("mail", "billing")._replace(event_id=builders.new_event_id()),
        _standard("mail", "billing")._replace(event_digest=builders.digest(b"other")),
        _standard("mail", "billing")._replace(candidate=b""),
    ]
    lean_kernel.rows(WRITERS[0], *receipt_arguments("mail", receipts))
    assert _compact(lean_kernel) == set()
    _assert_read_back(lean_kernel, "mail", receipts)


def test_compaction_is_inlined_with_constant_offsets(lean_kernel: Kernel) -> None:
    """No row pays for a function call, or for measuring the template."""
    plan = lean_kernel.rows(
        "explain (verbose) select c.* from seapost.inbox_receipt as r,"
        " seapost.inbox_compact(r.consumer, r.event_id, r.event_digest, r.receipt_ref, r.receipt_candidate) as c"
    )
    assert "inbox_compact" not in str(plan)
    assert re.findall(r"\((\d+) \+ octet_length", str(plan)) == ["342", "126"]


def test_a_missing_reference_or_receipt_is_refused(lean_kernel: Kernel) -> None:
    """Null stands for the standard value only in the table, not in a call."""
    event_id, digest, reference, candidate = _standard("mail", "billing")
    for given in (([None], [candidate]), ([reference], [None])):
        with pytest.raises(psycopg.IntegrityError):
            lean_kernel.rows(
                "select seapost.inbox_record_v1('mail', %s, %s, %s::text[], %s::bytea[])", [event_id], [digest], *given
            )


def test_an_auditor_reads_a_compact_receipt(lean_kernel: Kernel, database: TestDatabase) -> None:
    """The grant on the view is all that a reader needs."""
    receipt = _standard("mail", "billing")
    lean_kernel.rows(WRITERS[0], *receipt_arguments("mail", [receipt]))
    auditor = Kernel(database.connect("auditor"))
    assert auditor.value("select receipt_candidate from seapost.inbox_receipts") == receipt.candidate
