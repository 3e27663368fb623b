"""The LiteLLM proxy with OceanWay's plug-in: `make verify WHAT=gateway`."""
