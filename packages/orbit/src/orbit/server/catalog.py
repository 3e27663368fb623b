"""The names of the server's log events. They are public, because log processing depends on them."""

from enum import StrEnum


class LogEvent(StrEnum):
    """The name of a log event."""

    SERVER_STARTED = "orbit.server_started"
    SERVER_STOPPING = "orbit.server_stopping"
    SERVER_STOPPED = "orbit.server_stopped"
    REQUEST_SERVED = "orbit.request_served"
    REQUEST_FAILED = "orbit.request_failed"
    REQUESTS_ABANDONED = "orbit.requests_abandoned"
    CONNECTIONS_LIMITED = "orbit.connections_limited"
    NOT_READY = "orbit.not_ready"
    READY = "orbit.ready"
    ATTEMPTS_RECOVERED = "orbit.attempts_recovered"
    RECOVER_FAILED = "orbit.recover_failed"
    CURSORS_FAILED = "orbit.cursors_failed"
    SESSION_FAILED = "orbit.session_failed"
    RETENTION_APPLIED = "orbit.retention_applied"
    RETENTION_FAILED = "orbit.retention_failed"
