"""Judges a finished take-over by the facts in the database, against what was planted."""

from collections import Counter
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, Final, LiteralString
from uuid import UUID

import psycopg

from tests.bootstrap.legacy import SOURCE, Expected
from tests.kit import builders

SET_BLOCK: Final = 4_096

_FOUND = """
select r.legacy_key, case r.outcome when 1 then 'taken' when 2 then 'repeated' else q.classification end,
       e.event_id, e.digest, p.published_at is not distinct from o.sent_at,
       d.places = case o.kind when 'placed' then 'billing' else 'billing,search' end,
       q.raw_bytes is null or (convert_from(q.raw_bytes, 'UTF8')::public.old_outbox) is not distinct from o
from seapost.bootstrap_row as r
join public.old_outbox as o on o.id = r.legacy_key::bigint
left join seapost.bootstrap_quarantine as q on q.migration_id = r.migration_id and q.legacy_key = r.legacy_key
left join seapost.event as e on e.event_id = r.event_id and r.outcome = 1
left join seapost.publication as p on p.event_id = e.event_id
left join lateral (
    select string_agg(d.destination, ',' order by d.destination) as places from seapost.outbox_deliveries as d
    where d.event_id = e.event_id and d.attempt_count = 0
      and d.status = case when o.sent_at is null then 'pending' else 'retired' end) as d on true"""


FACTS: Final[LiteralString] = (
    "select (select count(*) from seapost.event), (select count(*) from seapost.delivery),"
    " (select count(*) from seapost.publication), (select count(*) from seapost.bootstrap_row),"
    " (select count(*) from seapost.bootstrap_quarantine), (select count(*) from seapost.bootstrap_evidence),"
    " (select count(*) from seapost.audit_record)"
)


def problems(connection: psycopg.Connection[Any], expected: Mapping[str, Expected]) -> list[str]:
    """Everything that is not as planted: a row without its place, in a wrong class, with other digest or bytes."""
    found = {row[0]: row[1:] for row in connection.execute(_FOUND)}
    wrong = [f"row {key} has no place" for key in expected.keys() - found.keys()]
    wrong += [f"row {key} was never written" for key in found.keys() - expected.keys()]
    for key, wanted in expected.items():
        if key not in found:
            continue
        outcome, event_id, digest, has_time, is_owed, is_whole = found[key]
        if outcome != wanted.outcome:
            wrong.append(f"row {key} ({wanted.fault or 'good'}) is {outcome}, not {wanted.outcome}")
        elif outcome == "taken":
            if (event_id, digest) != (wanted.event_id, wanted.digest):
                wrong.append(f"row {key} has another identifier or digest")
            if not has_time:
                wrong.append(f"row {key} lost the time of its publication")
            if not is_owed:
                wrong.append(
                    f"row {key} is not pending, or retired if it was sent, for exactly the destinations of its event"
                )
        elif not is_whole:
            wrong.append(f"row {key} was set aside with other bytes")
    defects = connection.execute("select defect, event_id from seapost.audit_places limit 5").fetchall()
    return [*wrong, *(f"audit: {defect}" for defect in defects)]


def evidence_problems(evidence: Mapping[str, Any], expected: Mapping[str, Expected]) -> list[str]:
    """Where the evidence differs from what was planted; its digests are computed here once more."""
    wrong: list[str] = []
    planted = Counter(one.outcome for one in expected.values())
    planted["publishedAtKept"] = sum(one.published for one in expected.values())
    if +Counter(evidence["counts"]) != +planted:
        wrong.append(f"the evidence counts {evidence['counts']}, planted was {dict(planted)}")
    members = sorted((one.event_id.bytes, one.digest) for one in expected.values() if one.event_id and one.digest)
    blocks = (members[start : start + SET_BLOCK] for start in range(0, len(members), SET_BLOCK))
    digest = sha256(b"".join(sha256(b"".join(a + b for a, b in block)).digest() for block in blocks)).hexdigest()
    if evidence["setDigest"] != digest:
        wrong.append("the evidence has another set digest")
    golden = {"version": "jcs-sha256-v1", "passed": planted["taken"] + planted["repeated"], "failed": 0}
    if evidence["goldenRun"] != golden:
        wrong.append(f"the golden run says {evidence['goldenRun']}, not {golden}")
    scope = {
        "source": SOURCE,
        "table": "public.old_outbox",
        "rowCount": len(expected),
        "firstEventId": str(UUID(bytes=members[0][0])),
        "lastEventId": str(UUID(bytes=members[-1][0])),
    }
    if evidence["range"] != scope:
        wrong.append(f"the range is {evidence['range']}, not {scope}")
    quad = {
        "deliverySetVersion": "bootstrap-1",
        "deliverySetDefinitionSchemaVersion": "1",
        "deliverySetDefinitionDigestAlgorithmVersion": "jcs-sha256-v1",
        "deliverySetDefinitionDigest": builders.digest(builders.definition("bootstrap-1")).hex(),
    }
    if evidence["definitionQuad"] != quad:
        wrong.append(f"the definition is {evidence['definitionQuad']}, not {quad}")
    if not evidence["startedAt"] < evidence["finishedAt"]:
        wrong.append("the times of the evidence are in no order")
    return wrong
