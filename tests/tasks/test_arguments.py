"""A task gets the arguments that a direct call would give it, or `enqueue` refuses them."""

import inspect
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4

import pytest
from pydantic import BaseModel, ConfigDict, Field, SecretStr, computed_field
from pydantic.alias_generators import to_camel
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

import seapost
from seapost.errors import ContractError, InvalidSetting
from seapost.testing import run_until_idle

pytestmark = pytest.mark.req("TSK-02")


class Plan(Enum):
    """An enumeration."""

    FREE = "free"


class Patch(BaseModel):
    """The body of a PATCH."""

    name: str | None = None
    bio: str | None = None
    tags: list[str] = []


class Stamped(Patch):
    """The worker could not fill in its default."""

    id: UUID = Field(default_factory=uuid4)
    inner: Patch | None = None


class Camel(BaseModel):
    """Its fields have other names in JSON, and one is computed."""

    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)
    first_name: str

    @computed_field
    def initial(self) -> str:
        """Written, but never read."""
        return self.first_name[0]


class Cat(BaseModel):
    """A branch of a union."""

    kind: Literal["cat"] = "cat"


class Dog(BaseModel):
    """The other branch."""

    kind: Literal["dog"] = "dog"


class Base(DeclarativeBase):
    """The base of `User`."""


class User(Base):
    """An ORM row."""

    __tablename__ = "users"
    id: Mapped[int] = mapped_column(primary_key=True)


@dataclass
class Point:
    """A dataclass."""

    x: int


def mutated():
    """A default that has changed without an assignment."""
    (patch := Patch()).tags.append("new")
    return patch


UNDECLARED = inspect.Parameter.empty
KEPT = [
    (int, 2**63 + 1),
    (float, 1.0),
    (str, "\x00 я"),
    (int | None, None),
    (UUID, UUID(int=1)),
    (Decimal, Decimal("19.90")),
    (datetime, datetime(2030, 1, 2, 3, 4, 5, 6, tzinfo=timezone(timedelta(hours=2)))),
    (date, date(2030, 1, 2)),
    (timedelta, timedelta(days=1, microseconds=5)),
    (bytes, b"text"),
    (Plan, Plan.FREE),
    (tuple[int, str], (1, "a")),
    (set[int], {1, 2}),
    (dict[int, str], {2: "b", 1: "a"}),
    (list[float], [0.5] * 60_000),
    (dict, {"z": 1.0, "$json": [None], "a": {"$order": 1}}),
    (UNDECLARED, {"b": [1, 2.0, True], "a": None}),
    (Patch, Patch(name=None)),
    (Patch, mutated()),
    (Stamped, Stamped(bio=None, inner=Patch(name="a"))),
    (list[Stamped], [Stamped(name="a"), Stamped(bio="b")]),
    (dict[str, Stamped], {"z": Stamped(name="a"), "a": Stamped(bio="b")}),
    (Camel, Camel(first_name="Ada")),
    (Annotated[Cat | Dog, Field(discriminator="kind")], Dog()),
    (Cat | Dog, Dog()),
]
REFUSED = [
    (int, "17"),
    (int, None),
    (UUID, str(UUID(int=1))),
    (datetime, datetime(2030, 1, 2)),  # noqa: DTZ001
    (SecretStr, SecretStr("hidden")),
    (Patch, Stamped()),
    (list[int], [1, "hidden"]),
    (UNDECLARED, datetime.now(UTC)),
    (UNDECLARED, (1, 2)),
    (UNDECLARED, {1: "hidden"}),
    (UNDECLARED, Patch()),
    (UNDECLARED, User(id=1)),
    (Any, User(id=1)),
]


def declared(jobs, name, kind, calls):
    """A task with one parameter of this type, beside one whose default is not None."""

    def function(json, limit: int | None = 10):
        calls.append((json, limit))

    if kind is not UNDECLARED:
        function.__annotations__["json"] = kind
    return jobs.task(name=name)(function)


def shown(value):
    """All that a task can tell of a value."""
    if isinstance(value, BaseModel):
        return type(value), sorted(value.model_fields_set), shown(dict(value))
    if isinstance(value, dict | list | tuple):
        return type(value), [*map(shown, value.items() if isinstance(value, dict) else value)]
    return type(value), value.isoformat() if isinstance(value, datetime) else repr(value)


def test_a_worker_gives_what_a_direct_call_gives(database):
    """Types, key order, offsets, unset fields, an explicit None and a default."""
    jobs, calls = seapost.Queue(), [[] for _ in KEPT]
    database.route(jobs)
    with database.connect() as connection:
        for number, (kind, value) in enumerate(KEPT):
            task = declared(jobs, f"case{number}", kind, calls[number])
            options = {"limit": None} if number % 2 else {}
            task(value, **options)
            task.enqueue(connection, value, **options)
    assert run_until_idle(database, jobs).acknowledged == len(KEPT)
    for direct, delivered in calls:
        assert shown(delivered) == shown(direct)


@pytest.mark.parametrize(("kind", "value"), REFUSED)
def test_what_would_change_is_refused(kind, value):
    """The error names the task and its parameter, and quotes no value."""
    with pytest.raises(ContractError, match=r"argument `json.*` does not fit the task send\.") as caught:
        declared(seapost.Queue(), "send", kind, []).event(value)
    assert not any(word in str(caught.value).lower() for word in ("consumer", "event", "append", "payload", "hidden"))


def test_a_wrong_call_names_the_task():
    """Other arguments than the function's, and too many bytes."""
    task = declared(seapost.Queue(), "send", str, [])
    with pytest.raises(TypeError, match=r"task send .* 'user'"):
        task.event("a", user=1)
    with pytest.raises(ContractError, match="large arguments of send"):
        task.event("a" * 2**20)


@pytest.mark.parametrize("kind", [User, Point, Session, list[User], "Undefined"])
def test_a_type_that_cannot_be_stored_is_refused_where_it_is_declared(kind):
    """An ORM row, a dataclass, a session without `atomic`, and a name that only a type checker has."""
    with pytest.raises(InvalidSetting, match="The task send"):
        declared(seapost.Queue(), "send", kind, [])


def test_a_model_that_is_a_row_is_refused():
    """SQLModel's tables are pydantic models with a mapper, and changes to a copy would be lost."""
    row = type("Row", (Patch,), {"__mapper__": object(), "__module__": __name__})
    with pytest.raises(InvalidSetting, match="copy of the Row row"):
        declared(seapost.Queue(), "send", row, [])
