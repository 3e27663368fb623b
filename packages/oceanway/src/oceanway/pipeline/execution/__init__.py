"""The execution service: attempt manifests, outcomes and run closure."""
