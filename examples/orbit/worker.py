"""Claim tasks and confirm their results, with the outcome that the options say.

    ORBIT_TOKEN=… python -m examples.orbit.worker --base-url http://127.0.0.1:8080 --queue billing --submit 20
    … --queue billing --count 20 --outcome failed --effect unknown

| Result wanted | Options, and the task's policy |
|---|---|
| task.succeeded | `--outcome succeeded` |
| task.requeued | `--outcome failed --retryable`, attempts left |
| task.failed | `--outcome failed` |
| task.needs_review | `--outcome failed --effect unknown`, policy `unsafe` |

Each receipt is one line of JSON. A receipt says that the result is in the journal: subscribers will get it.
"""

import argparse
import os
import sys

from orbit.sdk import NewTask, OrbitSdkError, RawJson, TaskClaim, TaskClient, TaskFailed, TaskRunner


def main() -> int:
    """Submit what `--submit` says, then work until `--count` tasks are done, or for ever."""
    parser = argparse.ArgumentParser(description="Claim tasks and confirm results.")
    parser.add_argument("--base-url", required=True)
    parser.add_argument("--queue", required=True)
    parser.add_argument("--worker-id", default=f"example-{os.getpid()}")
    parser.add_argument("--submit", type=int, default=0, metavar="N", help="first submit N tasks")
    parser.add_argument(
        "--effect-policy", choices=("safe", "unsafe"), default="unsafe", help="effect policy of submitted tasks"
    )
    parser.add_argument("--max-attempts", type=int, default=3, help="attempt limit of submitted tasks")
    parser.add_argument("--count", type=int, metavar="N", help="exit after N results; 0 submits only")
    parser.add_argument("--outcome", choices=("succeeded", "failed"), default="succeeded")
    parser.add_argument("--effect", choices=("none", "unknown"), default="none")
    parser.add_argument("--retryable", action="store_true")
    parser.add_argument(
        "--result", type=RawJson, metavar="JSON", help="exact text of every result; default: the task's input"
    )
    options = parser.parse_args()
    token = os.environ.get("ORBIT_TOKEN")
    if not token:
        parser.error("ORBIT_TOKEN must be set")
    try:
        submit(options, token)
        return 1 if work(options, token) else 0
    except (OrbitSdkError, ValueError) as error:
        print(f"worker: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


def submit(options: argparse.Namespace, token: str) -> None:
    """Submit numbered tasks in batches."""
    tasks = [
        NewTask(
            options.queue, {"number": number}, effect_policy=options.effect_policy, max_attempts=options.max_attempts
        )
        for number in range(options.submit)
    ]
    with TaskClient(options.base_url, token, worker_id=options.worker_id) as client:
        for outcome in client.submit_many(tasks):
            if isinstance(outcome, OrbitSdkError):
                raise outcome


def work(options: argparse.Namespace, token: str) -> int:
    """Run tasks until `--count` is reached or a signal arrives; return how many were abandoned."""
    runner = TaskRunner(
        options.base_url,
        token,
        worker_id=options.worker_id,
        tasks_max=options.count,
        on_receipt=lambda receipt: print(receipt.model_dump_json(), flush=True),
    )

    @runner.task(options.queue)
    async def echo(task: TaskClaim) -> RawJson:
        result = options.result or RawJson(task.input_text)
        if options.outcome == "failed":
            raise TaskFailed(result, retryable=options.retryable, effect=options.effect)
        return result

    return runner.run()


if __name__ == "__main__":
    sys.exit(main())
