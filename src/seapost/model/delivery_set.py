"""Value types for delivery sets, which route events to destinations and name the expected receipts."""

from dataclasses import dataclass, field

from seapost.model.errors import InvalidSetting


@dataclass(frozen=True, slots=True)
class DefinitionQuad:
    """The complete identity of a delivery set definition (SET-17); compared field by field.

    `digest` is 64 lower-case hexadecimal characters.
    """

    version: str
    schema_version: str
    digest_algorithm_version: str
    digest: str


@dataclass(frozen=True, slots=True)
class ProjectionTarget:
    """The projection name and version that a delivery's receipt must match (SET-09).

    Attributes:
        concurrent: whether that `Projection` has `concurrent=True`. It is applied with the routes, but is not part of
            the delivery set.
    """

    name: str
    version: str
    concurrent: bool = field(default=False, compare=False, repr=False, kw_only=True)

    def __post_init__(self) -> None:
        """Reject a `concurrent` that is no boolean."""
        if type(self.concurrent) is not bool:
            raise InvalidSetting(f"concurrent: must be True or False, not {self.concurrent!r}.")


@dataclass(frozen=True, slots=True)
class Member:
    """One immutable route of a delivery set definition (STO-07, SET-18).

    `member_id` is a surrogate key, valid only within its database.
    """

    member_id: int
    definition: DefinitionQuad
    event_type: str
    schema_version: str
    destination: str
    consumer_name: str
    mandatory: bool
    receipt_type: str
    receipt_schema_version: str
    projection: ProjectionTarget | None

    @property
    def is_serial(self) -> bool:
        """Whether it leads to a projection version that applies one event at a time (ORD-02)."""
        return self.projection is not None and not self.projection.concurrent
