"""The table of HTTP operations, from which the routes, checks and OpenAPI document are generated."""

from typing import Final

from orbit.model.codes import ErrorCode
from orbit.model.limits import PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX
from orbit.model.states import Action, DeliveryState, SubscriptionStatus, TaskState
from orbit.server.http.operation import Operation, Parameter
from orbit.server.http.query import CURSOR_LENGTH_MAX
from orbit.wire import administration, answers, batches, bodies

_OF_A_QUEUE: Final = (ErrorCode.QUEUE_NOT_ALLOWED, ErrorCode.QUEUE_NOT_FOUND)
_OF_A_SUBSCRIPTION: Final = (
    ErrorCode.SUBSCRIPTION_NOT_FOUND,
    ErrorCode.QUEUE_NOT_ALLOWED,
    ErrorCode.SUBSCRIPTION_DISABLED,
)
_OF_AN_ATTEMPT: Final = (ErrorCode.ATTEMPT_NOT_FOUND, ErrorCode.ATTEMPT_LEASE_LOST)
_OF_A_CHANGE: Final = (*_OF_A_SUBSCRIPTION, ErrorCode.SUBSCRIPTION_STATE_CONFLICT, ErrorCode.REVISION_CONFLICT)
_OF_A_TASK_CHANGE: Final = (ErrorCode.TASK_NOT_FOUND, ErrorCode.TASK_STATE_CONFLICT, ErrorCode.REVISION_CONFLICT)

_LIMIT: Final = Parameter(
    "limit",
    "maximum items per page",
    {"type": "integer", "minimum": 1, "maximum": PAGE_SIZE_MAX, "default": PAGE_SIZE_DEFAULT},
)
_CURSOR: Final = Parameter(
    "cursor",
    "opaque `next_cursor` of the previous page; valid only for the same list, filters and credential",
    {"type": "string", "maxLength": CURSOR_LENGTH_MAX},
)
_PAGE: Final = (_LIMIT, _CURSOR)
_STATES: Final = Parameter(
    "state",
    "only deliveries in this state; may be repeated",
    {"type": "array", "items": {"enum": [str(state) for state in DeliveryState]}},
    repeatable=True,
)
_TASK_STATES: Final = Parameter(
    "state",
    "only tasks in this state; may be repeated",
    {"type": "array", "items": {"enum": [str(state) for state in TaskState]}},
    repeatable=True,
)
_STATUS: Final = Parameter(
    "status", "only subscriptions with this status", {"enum": [str(status) for status in SubscriptionStatus]}
)
_QUEUE: Final = Parameter(
    "queue",
    "only items of this queue",
    {"type": "string", "minLength": 1, "maxLength": bodies.NAME_LENGTH_MAX, "pattern": r"^[^\u0000-\u001f\u007f]*$"},
)

SUBSCRIPTIONS: Final = "/v1/event-subscriptions"
SUBSCRIPTION: Final = SUBSCRIPTIONS + "/{subscription_id}"
DELIVERY: Final = SUBSCRIPTION + "/deliveries/{delivery_id}"
TASK: Final = "/v1/tasks/{task_id}"
ATTEMPT: Final = "/v1/worker/attempts/{attempt_id}"

OPERATIONS: Final = (
    Operation(
        "confirmAttempt",
        "POST",
        ATTEMPT + "/result",
        "Confirm the result of an attempt; an identical retry returns the original receipt",
        Action.TASKS_WORK,
        answers.Receipt,
        body=bodies.AttemptConfirm,
        codes=(*_OF_AN_ATTEMPT, ErrorCode.RESULT_CONFLICT),
    ),
    Operation(
        "confirmAttempts",
        "POST",
        "/v1/worker/results",
        "Confirm several attempts in one transaction, with an outcome for each",
        Action.TASKS_WORK,
        batches.ConfirmOutcomes,
        body=batches.ConfirmBatch,
        codes=(ErrorCode.RESULT_TOO_LARGE,),
    ),
    Operation(
        "submitTasks",
        "POST",
        "/v1/task-batches",
        "Submit several tasks in one transaction, with a key and an outcome for each",
        Action.TASKS_CREATE,
        batches.SubmitOutcomes,
        body=batches.SubmitBatch,
        codes=(ErrorCode.RESULT_TOO_LARGE,),
    ),
    Operation(
        "claimTasks",
        "POST",
        "/v1/worker/claims",
        "Claim ready tasks from a queue",
        Action.TASKS_WORK,
        answers.TaskClaims,
        body=bodies.WorkerClaim,
        codes=(*_OF_A_QUEUE, ErrorCode.QUEUE_DISABLED),
    ),
    Operation(
        "submitTask",
        "POST",
        "/v1/tasks",
        "Submit a task",
        Action.TASKS_CREATE,
        answers.Task,
        status=201,
        body=bodies.TaskSubmit,
        keyed=True,
        codes=(*_OF_A_QUEUE, ErrorCode.QUEUE_DISABLED, ErrorCode.APPLICATION_QUOTA_EXCEEDED),
        located="task_id",
    ),
    Operation(
        "heartbeatAttempt",
        "POST",
        ATTEMPT + "/heartbeat",
        "Renew the lease of an attempt; after a 409, stop working unless it has `result_awaited`",
        Action.TASKS_WORK,
        answers.AttemptLease,
        body=bodies.AttemptHeartbeat,
        codes=_OF_AN_ATTEMPT,
    ),
    Operation(
        "getTask",
        "GET",
        TASK,
        "Read a task and its result",
        Action.TASKS_READ,
        answers.Task,
        codes=(ErrorCode.TASK_NOT_FOUND,),
    ),
    Operation(
        "listTasks",
        "GET",
        "/v1/tasks",
        "List the application's tasks, oldest first, without inputs and results",
        Action.TASKS_READ,
        administration.TaskPage,
        query=(*_PAGE, _TASK_STATES, _QUEUE),
        codes=_OF_A_QUEUE,
    ),
    Operation(
        "getTaskDetails",
        "GET",
        TASK + "/details",
        "Read a task with its input, result and reason",
        Action.TASKS_INSPECT,
        administration.TaskDetails,
        codes=(ErrorCode.TASK_NOT_FOUND,),
    ),
    Operation(
        "cancelTask",
        "POST",
        TASK + "/cancel",
        "Cancel a task; a running task that is unsafe to repeat becomes `needs_review`",
        Action.TASKS_CANCEL,
        answers.Task,
        body=bodies.TaskCancel,
        keyed=True,
        codes=_OF_A_TASK_CHANGE,
    ),
    Operation(
        "resolveTask",
        "POST",
        TASK + "/resolve",
        "Set the authoritative result of a task in `needs_review`",
        Action.TASKS_RESOLVE,
        answers.Task,
        body=bodies.TaskResolve,
        keyed=True,
        codes=_OF_A_TASK_CHANGE,
    ),
    Operation(
        "rerunTask",
        "POST",
        TASK + "/rerun",
        "Queue a task in `needs_review` or `failed` again; its published results are unchanged",
        Action.TASKS_RESOLVE,
        answers.Task,
        body=bodies.TaskRerun,
        keyed=True,
        codes=(*_OF_A_TASK_CHANGE, ErrorCode.APPLICATION_QUOTA_EXCEEDED),
    ),
    Operation(
        "rerunTasks",
        "POST",
        "/v1/task-reruns",
        "Rerun several tasks that were not cancelled, with a key and an outcome for each",
        Action.TASKS_RESOLVE,
        batches.SubmitOutcomes,
        body=batches.RerunBatch,
    ),
    Operation(
        "createSubscription",
        "POST",
        SUBSCRIPTIONS,
        "Create a subscription; the calling credential owns it",
        Action.EVENTS_MANAGE,
        answers.Subscription,
        status=201,
        body=bodies.SubscriptionCreate,
        keyed=True,
        codes=(
            *_OF_A_QUEUE,
            ErrorCode.SUBSCRIPTION_NAME_CONFLICT,
            ErrorCode.SUBSCRIPTION_LIMIT_REACHED,
            ErrorCode.SEQUENCE_IN_FUTURE,
            ErrorCode.EVENT_HISTORY_EXPIRED,
        ),
        located="subscription_id",
    ),
    Operation(
        "listSubscriptions",
        "GET",
        SUBSCRIPTIONS,
        "List the credential's own subscriptions, oldest first",
        Action.EVENTS_READ,
        answers.SubscriptionPage,
        query=(*_PAGE, _STATUS, _QUEUE),
    ),
    Operation(
        "getSubscription",
        "GET",
        SUBSCRIPTION,
        "Read a subscription",
        Action.EVENTS_READ,
        answers.Subscription,
        codes=_OF_A_SUBSCRIPTION,
    ),
    Operation(
        "pauseSubscription",
        "POST",
        SUBSCRIPTION + "/pause",
        "Pause a subscription; deliveries already sent can still be acknowledged",
        Action.EVENTS_MANAGE,
        answers.Subscription,
        body=bodies.SubscriptionChange,
        keyed=True,
        codes=_OF_A_CHANGE,
    ),
    Operation(
        "resumeSubscription",
        "POST",
        SUBSCRIPTION + "/resume",
        "Resume a paused subscription with its existing deliveries",
        Action.EVENTS_MANAGE,
        answers.Subscription,
        body=bodies.SubscriptionChange,
        keyed=True,
        codes=_OF_A_CHANGE,
    ),
    Operation(
        "closeSubscription",
        "POST",
        SUBSCRIPTION + "/close",
        "Close a subscription permanently and free its slot and name",
        Action.EVENTS_MANAGE,
        answers.Subscription,
        body=administration.SubscriptionClose,
        keyed=True,
        codes=_OF_A_CHANGE,
    ),
    Operation(
        "rebindSubscription",
        "POST",
        SUBSCRIPTION + "/rebind",
        "Give a subscription to another credential of the same application",
        Action.EVENTS_REBIND,
        answers.Subscription,
        body=administration.SubscriptionRebind,
        keyed=True,
        codes=_OF_A_CHANGE,
    ),
    Operation(
        "listDeliveries",
        "GET",
        SUBSCRIPTION + "/deliveries",
        "List the deliveries of a subscription in sequence order",
        Action.EVENTS_READ,
        answers.DeliveryPage,
        query=(*_PAGE, _STATES),
        codes=_OF_A_SUBSCRIPTION,
    ),
    Operation(
        "listExhausted",
        "GET",
        SUBSCRIPTION + "/exhausted",
        "List deliveries that have exhausted their attempts (`EXPIRED`)",
        Action.EVENTS_READ,
        answers.DeliveryPage,
        query=_PAGE,
        codes=_OF_A_SUBSCRIPTION,
    ),
    Operation(
        "getDelivery",
        "GET",
        DELIVERY,
        "Read a delivery",
        Action.EVENTS_READ,
        answers.Delivery,
        codes=(*_OF_A_SUBSCRIPTION, ErrorCode.DELIVERY_NOT_FOUND),
    ),
    Operation(
        "retryDelivery",
        "POST",
        DELIVERY + "/retry",
        "Allow more attempts for an `EXPIRED` delivery; its attempt count, epoch and IDs are unchanged",
        Action.EVENTS_MANAGE,
        answers.Delivery,
        body=bodies.DeliveryRetry,
        keyed=True,
        codes=(
            *_OF_A_SUBSCRIPTION,
            ErrorCode.DELIVERY_NOT_FOUND,
            ErrorCode.DELIVERY_NOT_EXPIRED,
            ErrorCode.REVISION_CONFLICT,
            ErrorCode.ATTEMPT_BUDGET_EXCEEDED,
        ),
    ),
    Operation("getHealth", "GET", "/healthz", "Liveness check: 200 while the process is running", None, answers.Health),
    Operation(
        "getReadiness",
        "GET",
        "/readyz",
        "Readiness check: 200 if requests can be served, otherwise the reasons why not",
        None,
        answers.Health,
        codes=(ErrorCode.SERVICE_NOT_READY,),
    ),
)
"""In routing order, with the most frequent first."""
