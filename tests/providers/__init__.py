"""Checks OceanWay against the providers' real SDKs and LiteLLM's calculator: `make verify WHAT=providers`."""
