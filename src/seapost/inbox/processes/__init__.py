"""Runs the jobs of tasks with `process=True` in children: new interpreters that the worker can kill (DLV-29)."""
