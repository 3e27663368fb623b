"""Says why a proof is not complete, and what to do about each cause."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

_WAIVE: Final = "`seapost projection waive APP --case ID"
_WAIVE_EVENT: Final = f"if an event is unusable, {_WAIVE} --event ID`"
_NEW_VERSION: Final = "build a new version"
_COUNTS: Final = {
    "unfinishedMandatoryDeliveries": "Unfinished deliveries: {}. Let a dispatcher finish them.",
    "unsupportedSchema": "Routed events without a handler: {}. Add their handler or upcaster and run "
    f"`seapost projection cutover APP`; {_WAIVE_EVENT}.",
    "observationReceiptAntiJoin": "Observations without a receipt: {}. Call `apply_observations`.",
    "overdueInStreams": "Events or manifests that a stream has lost, holds back or refused: {}. See `seapost status`, "
    "then `seapost stream republish` at the producer, or `seapost stream dismiss`.",
    "underWayInStreams": "Events or manifests that a stream has yet to hand over: {}. Let the subscriber read them.",
}


def problems_of(manifest: Mapping[str, Any]) -> list[str]:
    """One sentence for each cause, with its way out."""
    found = [text.format(manifest[name]) for name, text in _COUNTS.items() if manifest.get(name)]
    found += _missing(manifest)
    for producer in manifest.get("producers", ()):
        found += producer_problems(producer)
    return [*found, *_altered(manifest)]


def producer_problems(producer: Mapping[str, Any]) -> Iterator[str]:
    """Why this database's source does not cover a producer."""
    name = producer["name"]
    if "error" in producer:
        yield f"The producer {name} could not be read ({producer['error']}). Restore access, or omit it: `--local`."
    if producer.get("missing"):
        yield (
            f"Events of the producer {name} that this database lacks: {producer['missing']}, such as "
            f"{', '.join(producer['missingEvents'])}. `seapost projection rebuild` fetches them; {_WAIVE_EVENT}."
        )
    if producer.get("legacyRows"):
        yield (
            f"Legacy rows that an import set aside at the producer {name}: {producer['legacyRows']}. See its "
            f"seapost.outbox_bootstrap_quarantine; if the projection needs none of them, {_WAIVE} --legacy-rows`."
        )
    if producer.get("lost"):
        yield (
            f"Events that this database accepted and the producer {name} no longer has, as after its restore: "
            f"{producer['lost']}, such as {', '.join(producer['lostEvents'])}. If you have not, run "
            f"`seapost destination reconcile`, which finds all of them. To keep them, {_WAIVE} --lost keep`. "
            f"To go without them, register a new version, run {_WAIVE} --lost drop` for it, and cut over. If they are "
            "from another database of that producer, add it to `maintenance.producer_dsns`."
        )
    for archive, error in producer.get("unreadArchives", {}).items():
        if archive == "deleted":
            yield f"The producer {name} has deleted unarchived events. To accept that, {_WAIVE} --archive deleted`."
            continue
        yield (
            f"The archive {archive} of the producer {name} could not be read ({error}). Restore access; "
            f"if it is lost, {_WAIVE} --archive {archive}`."
        )


def doubts(producers: Iterable[Mapping[str, Any]]) -> list[str]:
    """What a comparison with these producers could not decide. It fails no proof."""
    return [
        f"Not verified: events that were accepted here and that no database in the settings has: {one['untraced']}, "
        f"from {', '.join(one['untracedProducers'])}. Seapost cannot tell whether another database sent them or a "
        "restore lost them. Add that database to `maintenance.producer_dsns`; after a restore, run "
        "`seapost destination reconcile` and then this again."
        for one in producers
        if one.get("untraced")
    ][:1]  # each producer reports the same events


def _missing(manifest: Mapping[str, Any]) -> Iterator[str]:
    legacy_rows = manifest.get("legacyRows", 0)
    if manifest["eventReceiptAntiJoin"]:
        yield (
            f"Events that are not applied: {manifest['eventReceiptAntiJoin']}, such as "
            f"{', '.join(manifest.get('unappliedEvents', ()))}. Run `seapost projection rebuild`, or redeliver those "
            "that are routed to this version. If they follow an unhandled version of a handled event type, add its "
            f"handler or upcaster first; {_WAIVE_EVENT}."
        )
    if manifest["openGaps"]:
        yield (
            f"Awaited revisions: {manifest['openGaps']}, such as {', '.join(manifest['awaitedRevisions'])}. "
            f"Supply their events; if one does not exist, {_WAIVE} --revision PRODUCER/KIND/ID/N`, or `all`. If one "
            "is of a type that this version does not handle, name its producer in `maintenance.producer_dsns` and run "
            "`seapost projection rebuild`."
        )
    if quarantined := manifest["affectingQuarantine"] - legacy_rows:
        yield (
            f"Quarantined or retired deliveries: {quarantined}. Run `seapost quarantine redeliver` or "
            f"`seapost destination replay --undelivered`; {_WAIVE_EVENT}."
        )
    if legacy_rows:
        yield (
            f"Legacy rows that an import set aside: {legacy_rows}. See seapost.outbox_bootstrap_quarantine; "
            f"if the projection needs none of them, {_WAIVE} --legacy-rows`."
        )
    for archive in manifest.get("unreadArchives", ()):
        yield (
            f"The archive {archive} has events beyond the horizon. `seapost projection rebuild` reads it; "
            f"if it is lost, {_WAIVE} --archive {archive}`."
        )


def _altered(manifest: Mapping[str, Any]) -> Iterator[str]:
    for table in manifest["viewTables"]:
        if table.get("rowSecurity"):
            yield (
                f"Row security hides rows of {table['table']}. Run `seapost projection register` again, which adds "
                "a policy for proofs, and exempt the owner of the schema seapost from restrictive policies."
            )
        elif table["state"] == "altered":
            yield f"The table {table['table']} was changed outside its handlers. Undo that, or {_NEW_VERSION}."
    if manifest["semanticCheck"]["state"] != "passed":
        yield f"The semantic check failed. Correct the check, or {_NEW_VERSION}."
    records = [manifest[name] for name in ("receipts", "observationReceipts", "aggregates")] + manifest["sources"]
    is_altered = manifest["declaration"] == "altered" or any(one.get("state") == "altered" for one in records)
    if is_altered or manifest["rehashed"] not in {0, "not_asked"}:
        yield f"Seapost's records of this version were altered. Restore the database, or {_NEW_VERSION}."
    elif manifest["receipts"]["count"] > manifest["sources"][0]["count"]:
        yield (
            "The version has applied events of a type that this code does not handle, as after a rollback, or events "
            "that this database does not hold. After a rollback, restore that handler and its route and run "
            f"`seapost projection cutover APP`. In either case, you can {_NEW_VERSION}."
        )
