"""The labels and flags in a failed attempt's reference, which say what it means if it has no `Failure`.

An archive stores only the reference, so Seapost writes the flags that decide whether an attempt may have taken effect.
A custom transport or a consumer in another language may send only a reference.
"""

from typing import Final

OTHER_VERSION: Final = "other_version"
"""The delivery names a version of the projection that its consumer does not serve. `line_retried` knows this text."""

NO_HANDLER: Final = "no_handler"
"""The reference of a `schema_unknown` that another process of the consumer, or its next release, may not give."""

DEFINITION_REQUESTED: Final = "delivery_set_requested"
"""The reference of a retry by which a consumer asks for the definition of the delivery's set."""

NO_RESULTS: Final = "no_results"
"""The label of an attempt that the consumer has started, and may have committed or may still commit."""

NOT_STARTED: Final = "not_started"
"""The reference by which a consumer that sends no `failure` says that a `deferred` left nothing running."""

SENT: Final = "-sent"
"""Ends the label of a broker's or the dispatcher's own failure if the message may already have left."""

STALLED: Final = "stalled"
"""The label of a failure whose cause is in the dispatcher's own process."""

ROLLED_BACK: Final = "0ff"
"""Precedes the 16 digits in the reference of a consumer's failure that has left nothing behind.

Effects and earlier releases do not write it. It is hexadecimal, so the label stays the same.
"""

_FLAGGED: Final = rf"-{ROLLED_BACK}[0-9a-f]{{16}}$"
IN_DOUBT: Final = (
    r"^dependency_unavailable [0-9a-f]{32}$|"  # a consumer of 0.1.0
    rf" ({NO_RESULTS}|results_lost|inbox_unavailable$|\w+{SENT}-)|-HandlerTimedOut|"
    rf" handler-(?!\w+{_FLAGGED})|"
    rf"(?<!deferred) (disconnected|http-50[234](?!{_FLAGGED})|database-(?!\w+{_FLAGGED}))"
)
"""Matches "CODE REFERENCE" of a retry without a `Failure` that may have taken effect, in Python and in PostgreSQL.

With `deferred`, the last labels describe the receipt check that kept the delivery from being sent.
"""

IN_DOUBT_IF_OLD: Final = (
    r"^(deferred|worker_stopped|dependency_unavailable|policy_max_attempts) "
    r"(?!handler-|database-|http-|unreachable|no_|not_started|route_|stalled-|stream_full|earlier_event|inbox_)"
)
"""Matches the further attempts that may have taken effect if their dispatcher was of 0.3.0 or earlier."""
