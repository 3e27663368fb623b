"""Compares LiteLLM's version with the range of the `litellm` extra, which a proxy's image does not observe."""

import logging
import re
from importlib import metadata
from typing import Final

LOWEST: Final = "1.117.1"
BELOW: Final = "1.118"


def warn_if_untested() -> None:
    """Log a warning outside the range."""
    try:
        found = metadata.version("litellm")
    except metadata.PackageNotFoundError:
        found = "of an unknown version"
    lowest, own, below = ([*map(int, re.findall(r"\d+", one))] for one in (LOWEST, found, BELOW))
    if not lowest <= own < below:
        text = "OceanWay: the plug-in needs litellm>=%s,<%s. With LiteLLM %s, it may reserve or bill wrongly."
        logging.getLogger("oceanway.litellm").warning(text, LOWEST, BELOW, found)
