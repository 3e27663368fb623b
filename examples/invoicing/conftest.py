"""Enables the fixtures of `seapost.testing`."""

pytest_plugins = ["seapost.testing.plugin"]
