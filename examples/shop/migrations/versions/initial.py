"""Orders and their outbox."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

from examples.shop.contracts import application
from seapost.alembic import upgrade_seapost

revision = "0001"
down_revision = None


def upgrade() -> None:
    """Install Seapost with the shop's routes, and create the table."""
    upgrade_seapost(application)
    op.create_table(
        "orders",
        sa.Column("id", sa.String(), primary_key=True),
        sa.Column("customer", sa.String(), nullable=False),
        sa.Column("cents", sa.Integer(), nullable=False),
        sa.Column("is_cancelled", sa.Boolean(), nullable=False),
        sa.Column("revision", sa.Integer(), nullable=False),
    )
