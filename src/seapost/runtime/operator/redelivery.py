"""The operator client's redelivery jobs."""

from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from datetime import datetime
from uuid import UUID

from seapost.model.errors import InvalidSetting
from seapost.model.redelivery import JobKind, Problem, RedeliveryJob, RedeliveryOptions, RedeliveryPreview, Selection
from seapost.runtime.databases import Session, acting, examining
from seapost.runtime.operator.arguments import check_texts
from seapost.runtime.operator.connections import Readers
from seapost.runtime.settings import Settings
from seapost.store import reconcile
from seapost.store.redelivery import retired_repeats, retired_unanswered
from seapost.upkeep import redelivery as jobs

__all__ = ["Redelivery", "RedeliveryJob", "RedeliveryOptions", "RedeliveryPreview", "Selection"]


class Redelivery:
    """Redelivers quarantined events, replays history, reconciles consumers and retires destinations.

    Available as `Operator.redelivery`. Reconciling also connects to the `consumer` database of the settings.
    """

    def __init__(self, settings: Settings, actor: str, readers: Readers | None = None) -> None:
        self._readers = readers or Readers(settings)
        self._settings = settings
        self._actor = actor

    async def preview(self, kind: JobKind, selection: Selection, *, shared_consumer: bool = False) -> RedeliveryPreview:
        """Count what a `redeliver`, `replay`, `reconcile` or `retire` job would change, without changing anything.

        Pass `shared_consumer` to `reconcile` if other databases send the same event types to the consumer.
        """
        async with acting(self._settings.database) as connection, self._consumer(kind) as consumer:
            found = await jobs.preview_redelivery(
                connection, kind, selection, consumer=consumer, shared_consumer=shared_consumer
            )
        # In one database, receipts are restored together with their acknowledgements.
        if kind == "reconcile" and self._settings.is_one_database and found.total and "received" not in found.skipped:
            raise InvalidSetting(
                "consumer.dsn: must name the consumer's database; the outbox database has none of these receipts. "
                "Set SEAPOST_CONSUMER_DSN, or use `seapost destination replay`."
            )
        return found

    async def run(
        self,
        preview: RedeliveryPreview,
        *,
        key: str,
        case: str,
        authorization: UUID | None = None,
        options: RedeliveryOptions | None = None,
        progress: Callable[[int], None] | None = None,
    ) -> RedeliveryJob:
        """Carry out a preview in batches. Repeating the idempotency `key` resumes or returns the first job.

        Without `authorization`, the operator is authorized for one hour, unless the database requires approval.
        """
        async with acting(self._settings.database) as connection, self._consumer(preview.kind) as consumer:
            return await jobs.run_redelivery(
                connection,
                preview,
                key=key,
                case=case,
                actor=self._actor,
                authorization=authorization,
                consumer=consumer,
                options=options,
                progress=progress,
            )

    async def run_group(
        self,
        destination: str,
        reason: str,
        *,
        as_of: datetime,
        key: str,
        case: str,
        authorization: UUID | None = None,
        options: RedeliveryOptions | None = None,
    ) -> RedeliveryJob:
        """Like `run`, for the group of an `Operator.quarantine_preview`. Deliveries quarantined since `as_of` stay."""
        check_texts(destination=destination, reason=reason, key=key, case=case)
        preview = await self.preview("redeliver", Selection(destination=destination, reasons=[reason], until=as_of))
        return await self.run(preview, key=key, case=case, authorization=authorization, options=options)

    async def resume(
        self,
        key: str,
        *,
        authorization: UUID | None = None,
        options: RedeliveryOptions | None = None,
        progress: Callable[[int], None] | None = None,
    ) -> RedeliveryJob:
        """Continue an interrupted job."""
        job = await self.job(key)
        async with acting(self._settings.database) as connection, self._consumer(job.kind) as consumer:
            return await jobs.resume_redelivery(
                connection,
                key,
                actor=self._actor,
                authorization=authorization,
                consumer=consumer,
                options=options,
                progress=progress,
            )

    async def cancel(self, key: str) -> RedeliveryJob:
        """Stop a job permanently. Deliveries that it has queued are still delivered."""
        async with acting(self._settings.database) as connection:
            return await jobs.cancel_redelivery(connection, key, actor=self._actor)

    async def job(self, key: str) -> RedeliveryJob:
        """Look up a job, or raise `UnknownDelivery`."""
        async with self._readers.connection() as connection:
            return await jobs.redelivery_job(connection, key)

    async def jobs(self, *, limit: int = 50) -> list[RedeliveryJob]:
        """List jobs: running ones first, then the newest."""
        async with self._readers.connection() as connection:
            return await jobs.redelivery_jobs(connection, limit=limit)

    async def outcomes(self, key: str) -> dict[str, int]:
        """Count a job's deliveries by status: queued, acknowledged, quarantined or retired."""
        async with acting(self._settings.database) as connection:
            return await jobs.redelivery_outcomes(connection, key)

    async def unanswered(self, job: RedeliveryJob) -> Problem | None:
        """The deliveries that a job retired although the consumer may have applied them, as after a timeout."""
        if job.kind != "retire":
            return None
        async with acting(self._settings.database) as connection:
            return await retired_unanswered(connection, job.job_id)

    async def delivered_before(self, job: RedeliveryJob) -> Problem | None:
        """The events of which a retirement stopped only a repeat, because their destination had acknowledged them."""
        if job.kind != "retire":
            return None
        async with acting(self._settings.database) as connection:
            return await retired_repeats(connection, job.job_id)

    async def is_held(self, destination: str) -> bool:
        """Whether an ordered destination gets no deliveries because its consumer has lost receipts."""
        async with self._readers.connection() as connection:
            state = await reconcile.state(connection, destination)
        return state.is_ordered and state.is_lost

    async def authorize(
        self, operator: str, *, case: str, destination: str | None = None, valid_seconds: int = 3_600
    ) -> UUID:
        """Allow `operator` to run jobs for one case, for at most 24 hours, and return the authorization's ID."""
        async with acting(self._settings.database) as connection:
            return await jobs.authorize_redelivery(
                connection,
                operator=operator,
                case=case,
                actor=self._actor,
                destination=destination,
                valid_seconds=valid_seconds,
            )

    async def revoke(self, authorization: UUID) -> None:
        """End an authorization early. Its jobs stop before their next batch."""
        async with acting(self._settings.database) as connection:
            await jobs.revoke_redelivery(connection, authorization, actor=self._actor)

    @asynccontextmanager
    async def _consumer(self, kind: JobKind) -> AsyncGenerator[Session | None]:
        if kind != "reconcile":
            yield None
            return
        # No check of the schema version: migrating would keep a consumer of an earlier release from starting.
        async with examining(self._settings.consumer, "consumer") as consumer:
            yield consumer
