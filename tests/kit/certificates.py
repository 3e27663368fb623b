"""Tests connect to no public host, so their HTTP clients need not parse the public root certificates."""

import os
import ssl

import certifi


def skip_public_roots():
    """Leave the default bundles out of new TLS contexts. Verification stays on, and a test's own CA is still loaded."""
    bundles = {certifi.where(), os.environ.get("SSL_CERT_FILE")} - {None}
    load = ssl.SSLContext.load_verify_locations

    def load_unless_public(self, cafile=None, capath=None, cadata=None):
        if cafile not in bundles or capath or cadata:
            load(self, cafile, capath, cadata)

    ssl.SSLContext.load_verify_locations = load_unless_public
