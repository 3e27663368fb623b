"""Admissions that compete for one balance."""

from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from threading import Barrier

import pytest

from oceanway.contracts.errors import NotCovered
from oceanway.contracts.subject import RunFields
from oceanway.installation.layout import Database
from oceanway.pipeline.billing import admission as billing
from oceanway.pipeline.core.transactions import admission_manifest
from packages.oceanway.tests.kit.database import new_database
from packages.oceanway.tests.kit.lives import MOMENT
from seapost.database.pool import open_sync_pool


@pytest.mark.slow
@pytest.mark.req("REF-16")
def test_200_concurrent_admissions_never_reserve_more_than_the_balance(database_server, request):
    """200 callers on 20 connections ask for 0.07 of 10: exactly 142 succeed, and the others leave nothing behind."""
    database, start = new_database(database_server, Database.BILLING), Barrier(200)
    request.addfinalizer(lambda: database_server.drop(database))

    def admit(number):
        subject = RunFields(
            tenant_kind="organization",
            tenant_id="t",
            workspace_id="w",
            billing_account_id="a",
            billing_reservation_id=f"h{number}",
            run_id=f"r{number}",
        )
        manifest = admission_manifest(subject, steps={"call": ["tokens"]}, created_at=MOMENT)
        start.wait(60)
        try:
            with pool.connection(timeout=60) as connection:
                return billing.admit(connection, billing.ReservationAdmission(manifest, Decimal("0.07"), "USD"))
        except NotCovered:
            return False

    with open_sync_pool(database.dsn, part="test", size_max=20) as pool, ThreadPoolExecutor(200) as threads:
        pool.resize(20)
        with pool.connection() as books:
            billing.open_account(books, "a", "USD")
            billing.deposit(books, "d", "a", Decimal(10))
        assert sum(threads.map(admit, range(200))) == 142
        with pool.connection() as books:
            assert billing.read_account(books, "a").available == "0.06"
            assert books.execute("select count(*) from billing.reservation").fetchone() == (142,)
            assert books.execute("select * from billing.audit_balance").fetchall() == []
