"""Compatibility: the data that every release stored, and the documents and processes of the last one."""

RELEASES = {
    "0.1.0": "50838a4",
    "0.2.0": "1169abb",
    "0.3.0": "ddafbeec",
    "0.4.0": "aab1b307",
    "0.5.0": "9d1c9e18",
    "0.6.0": "b0fa2c5a",
    "0.7.0": "3a9bc3f3",
    "0.8.0": "9e2f8866",
    "0.9.0": "501e5d0a",
    "0.10.0": "e2a9eb4e",
    "0.11.0": "51150942",
    "0.12.0": "b32fcbb9",
    "0.13.0": "1794f35f",
    "0.14.0": "0c132d18",
}
"""The commit of each release, oldest first."""


def since(first):
    """This release and the later ones."""
    return list(RELEASES)[list(RELEASES).index(first) :]
