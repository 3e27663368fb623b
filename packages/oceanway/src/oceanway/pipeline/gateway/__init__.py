"""The gateway service: provider reports of usage and cost, and their availability."""
