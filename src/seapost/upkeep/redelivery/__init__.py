"""Audited redelivery, replay, reconciliation and destination retirement (RTY-07)."""

from seapost.model.redelivery import RedeliveryJob, RedeliveryOptions, RedeliveryPreview, Selection
from seapost.store.redelivery import (
    authorize_redelivery,
    cancel_redelivery,
    redelivery_job,
    redelivery_jobs,
    redelivery_outcomes,
    revoke_redelivery,
)
from seapost.upkeep.redelivery.jobs import preview_redelivery, resume_redelivery, run_redelivery

__all__ = [
    "RedeliveryJob",
    "RedeliveryOptions",
    "RedeliveryPreview",
    "Selection",
    "authorize_redelivery",
    "cancel_redelivery",
    "preview_redelivery",
    "redelivery_job",
    "redelivery_jobs",
    "redelivery_outcomes",
    "resume_redelivery",
    "revoke_redelivery",
    "run_redelivery",
]
