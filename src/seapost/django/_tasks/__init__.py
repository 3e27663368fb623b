"""Runs Django's `@task`, and reads its results."""
