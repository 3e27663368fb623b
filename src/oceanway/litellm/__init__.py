"""The plug-in for the LiteLLM proxy, which `callbacks: ["oceanway.litellm.billing"]` enables."""


def __getattr__(name: str) -> object:
    """Start the plug-in when the proxy asks for it. Only then is LiteLLM imported."""
    if name != "billing":
        raise AttributeError(name)
    from oceanway.litellm.hooks import start  # noqa: PLC0415

    return start()
