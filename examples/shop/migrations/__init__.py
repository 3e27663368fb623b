"""The Alembic environment of the orders service."""

from alembic import command
from alembic.config import Config


def upgrade(dsn: str) -> None:
    """Run `alembic upgrade head` on a database."""
    config = Config(attributes={"dsn": dsn})
    config.set_main_option("script_location", "examples.shop:migrations")
    command.upgrade(config, "head")
