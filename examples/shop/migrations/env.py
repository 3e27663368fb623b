"""Connects Alembic to the orders database."""

from alembic import context
from psycopg.conninfo import conninfo_to_dict
from sqlalchemy import NullPool, create_engine

from examples.shop.contracts import application
from examples.shop.orders import Base
from seapost.alembic import run_migrations

parameters = conninfo_to_dict(context.config.attributes["dsn"])
with create_engine("postgresql+psycopg://", connect_args=parameters, poolclass=NullPool).begin() as connection:
    context.configure(connection=connection, target_metadata=Base.metadata)
    run_migrations(application)
