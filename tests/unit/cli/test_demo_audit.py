"""The audit of `seapost demo`. `make test-install` runs the demo itself."""

import pytest

from seapost.demo.run import audit


@pytest.mark.parametrize(
    ("invoices", "lost", "surplus"),
    [([(2, 7), (1, 5)], 0, 0), ([(1, 5)], 1, 0), ([(1, 5), (2, 7), (2, 7)], 0, 1), ([(1, 5), (2, 8)], 1, 1)],
)
def test_a_missing_repeated_or_wrong_invoice_is_counted(invoices, lost, surplus):
    """Equal totals do not hide a mistake."""
    evidence = audit([(1, 5), (2, 7)], invoices, kills=0, retried=0)
    assert (evidence.lost, evidence.surplus) == (lost, surplus)
