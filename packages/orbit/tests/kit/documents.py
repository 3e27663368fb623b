"""The generators of Orbit's documents, which live beside the manual."""

import pytest

from tests.kit.tree import ROOT

with pytest.MonkeyPatch.context() as patch:
    patch.syspath_prepend(ROOT / "docs" / ".hooks")
    from orbit_documents.__main__ import DOCUMENTS
    from orbit_documents.asyncapi import CLOSE_CODES, asyncapi_document, error_codes
    from orbit_documents.schema import frame_schema

__all__ = ["CLOSE_CODES", "DOCUMENTS", "asyncapi_document", "error_codes", "frame_schema"]
