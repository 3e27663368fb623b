"""Runs the jobs of tasks with `process=True` in child processes, which the worker can kill (DLV-29).

A child is a new interpreter. In the worker, `children` keeps the pool of them, `interpreter` starts and kills one, and
`supervision` follows one job. `child` is the program that runs in each. A child's "programs" are the processes that its
job has started.
"""
