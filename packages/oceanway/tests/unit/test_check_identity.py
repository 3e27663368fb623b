"""Completeness proofs store the module and name of the view's semantic check, and a digest of them."""

from oceanway.pipeline.operations.projector import new_projection


def test_the_check_has_the_identity_that_stored_proofs_name():
    """It does not depend on where the code is."""
    check = new_projection("1").semantic_check
    assert f"{check.__module__}.{check.__qualname__}" == "oceanway.operations.projector.sense_of"
