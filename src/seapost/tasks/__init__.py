"""Tasks: `Queue`, and what its tasks share with those of Django and Celery.

A task is a function, and a job is one enqueued run of it. A job is stored as an event, and a queue's inbox runs it.
Start with `queue`, which declares tasks, `task`, which enqueues jobs, and `functions`, which runs them.
"""
