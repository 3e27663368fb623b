"""The proxy's `custom_auth`, in place of its database: `sk-acme-17` is the key with alias 17 of the team acme."""

from litellm.proxy.proxy_server import UserAPIKeyAuth


async def authenticate(request, api_key):  # noqa: ARG001 - the proxy passes both by name
    """Any other key goes on to the proxy's own check."""
    _, team, alias = api_key.split("-")
    return UserAPIKeyAuth(api_key=api_key, team_id=team or None, key_alias=alias)
