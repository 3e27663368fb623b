"""Documents as dictionaries keyed by wire name.

A new document is built once, given its digest and validated against its contract. Data that only moves between tables
is not converted to objects on the way.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

import orjson
from pydantic import ValidationError

from oceanway.contracts.identity import ALGORITHM, Quad
from seapost.contracts import ContentAddressed
from seapost.internal import encode, refusal, sha256_hex

Document = dict[str, Any]

QUAD: tuple[str, ...] = ("Ref", "SchemaVersion", "DigestAlgorithmVersion", "Digest")
QUINT: tuple[str, ...] = (*QUAD, "StateVersion")
TENANT: tuple[str, ...] = ("tenantKind", "tenantId", "workspaceId", "projectId")
RUN: tuple[str, ...] = (*TENANT, "billingAccountId", "billingReservationId", "runId")
ATTEMPT_FIELDS: tuple[str, ...] = ("runId", "runStepId", "executionAttemptId")
ATTEMPT: tuple[str, ...] = (*RUN, "runStepId", "executionAttemptId")


@dataclass(frozen=True, slots=True)
class Sealed:
    """A content-addressed document with its digest.

    Attributes:
        document: its fields by wire name.
        data: its canonical bytes.
    """

    document: Document
    data: bytes
    quad: Quad


def seal(kind: type[ContentAddressed], fields: Mapping[str, Any]) -> Sealed:
    """Add the schema version, algorithm and digest to a document, and validate it.

    Raises:
        ContractError: the document violates the contract `kind`.
    """
    return seal_object(kind, fields)[0]


def seal_object[ObjectT: ContentAddressed](kind: type[ObjectT], fields: Mapping[str, Any]) -> tuple[Sealed, ObjectT]:
    """Like `seal`, but also return the validated object. Its digest needs no second check."""
    addressing = kind.addressing
    document: Document = {
        **fields,
        addressing.schema_version: kind.schema_version,
        addressing.algorithm: ALGORITHM,
    }
    covered = {name: value for name, value in document.items() if name not in addressing.outside}
    digest = sha256_hex(encode(covered))
    document[addressing.digest] = digest
    data = encode(document)
    try:
        made = kind.model_validate_json(data, by_alias=True, by_name=False)
    except ValidationError as error:
        raise refusal(error, document) from None
    return Sealed(document, data, Quad(str(document[addressing.ref]), kind.schema_version, ALGORITHM, digest)), made


def read(data: bytes) -> Document:
    """Parse a document that metering has already written or accepted, without validating it again."""
    document: Document = orjson.loads(data)
    return document


def part(document: Mapping[str, Any], names: Iterable[str]) -> Document:
    """Return the named fields of a document, omitting absent ones."""
    return {name: document[name] for name in names if name in document}


def quad(prefix: str, document: Mapping[str, Any], source: str | None = None) -> Document:
    """Copy a quad's four fields to `prefix`, from `source` or else from the same prefix."""
    return {f"{prefix}{name}": document[f"{source or prefix}{name}"] for name in QUAD}


def quint(prefix: str, document: Mapping[str, Any], source: str | None = None) -> Document:
    """The five fields of a quint; see `quad`."""
    return {f"{prefix}{name}": document[f"{source or prefix}{name}"] for name in QUINT}


def named(prefix: str, identity: Quad) -> Document:
    """The four fields of a quad under this prefix."""
    values = (identity.ref, identity.schema_version, identity.digest_algorithm_version, identity.digest)
    return {f"{prefix}{name}": value for name, value in zip(QUAD, values, strict=True)}
