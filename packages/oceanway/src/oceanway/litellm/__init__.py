"""The plug-in for the LiteLLM proxy, which `callbacks: ["oceanway.litellm.billing"]` enables."""

from oceanway.litellm import versions


def __getattr__(name: str) -> object:
    """Start the plug-in when the proxy asks for it. Only then is LiteLLM imported."""
    if name != "billing":
        raise AttributeError(name)
    versions.warn_if_untested()  # first, because another version can fail in the import
    from oceanway.litellm.hooks import start  # noqa: PLC0415

    return start()
