"""Outbox and inbox adapters for SQLAlchemy, asyncpg and Django.

`import seapost` loads none of them. Each needs its extra: `seapost[sqlalchemy]`, `seapost[asyncpg]` or
`seapost[django]`.
"""
