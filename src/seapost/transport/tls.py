"""The TLS context of a broker's client."""

import ssl
from pathlib import Path

from seapost.model.errors import InvalidSetting


def tls_context(ca_file: Path | None, prefix: str, certificate: Path | None, key: Path | None) -> ssl.SSLContext:
    """Verify the server, and present the settings `PREFIX_certificate_file` and `PREFIX_key_file` if they are set."""
    if key and not certificate:
        raise InvalidSetting(f"{prefix}_certificate_file: must be set together with {prefix}_key_file.")
    try:
        context = ssl.create_default_context(cafile=ca_file)
    except OSError:
        raise InvalidSetting("ca_file: must be a readable file of PEM certificates.") from None
    if certificate is not None:
        try:  # without a password, OpenSSL would prompt for one
            context.load_cert_chain(certificate, key, password="")
        except OSError:
            raise InvalidSetting(
                f"{prefix}_certificate_file: must be a PEM certificate whose unencrypted key is in {prefix}_key_file."
            ) from None
    return context
