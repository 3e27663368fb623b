"""`make verify WHAT=orbit-week`: 200 slow tasks through deployments, an outage, cancellations and a killed worker.

All settings are the defaults. The functions' own log decides which state each task must end in.
"""

# ruff: noqa: T201 - this is a program

import argparse
import json
import random
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from contextlib import ExitStack, suppress
from pathlib import Path

import psycopg

from orbit.sdk import Conflict, EventConsumer, ManagementClient, TaskClient
from seapost.database import EmbeddedServer
from seapost.harness import free_port
from tests.kit.commands import environment

TASKS = 200
OUTAGE_SECONDS = 90
QUEUES = ("threads", "coroutines")
ORBIT = ("-c", "from orbit.cli.main import main; main()")
WORKER = ("-m", "packages.orbit.tests.fault.week_worker")


def until(question, what):
    """Wait for a condition, asking once a second."""
    deadline = time.monotonic() + 400
    while not question():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(1)


class Site:
    """A database, a server, two workers and a subscriber for each queue."""

    def __init__(self, stack):
        self.stack, self.folder = stack, Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)
        self.database = EmbeddedServer(self.folder / "pg")
        self.database.start()
        stack.callback(self.database.stop)
        port, self.log = str(free_port()), self.folder / "functions.log"
        url, self.serve = f"http://127.0.0.1:{port}", (*ORBIT, "serve", "--port", port)
        self.env = environment({"ORBIT_DATABASE_URL": self.database.dsn(), "ORBIT_URL": url, "WEEK_LOG": str(self.log)})
        self.orbit("migrate", "up")
        queues = [f"--queue={one}" for one in QUEUES]
        made = self.orbit("bootstrap", "--namespace=shop", "--application=web", "--event-access", *queues)
        token = self.env["ORBIT_TOKEN"] = json.loads(made)["token"]
        self.server = self.start(self.serve)
        self.tasks = stack.enter_context(TaskClient(url, token, max_retries=20))
        self.management = stack.enter_context(ManagementClient(url, token, max_retries=20))
        self.received = set()
        for queue in QUEUES:
            made = self.management.create_subscription(name=queue, queue=queue)
            consumer = EventConsumer(url, token, made.subscription_id, lambda event: self.received.add(event.event_id))
            threading.Thread(target=consumer.run, daemon=True).start()
            stack.callback(consumer.stop)

    def orbit(self, *arguments):
        """Run a command that must succeed."""
        return subprocess.check_output([sys.executable, *ORBIT, *arguments], env=self.env, text=True)

    def start(self, program):
        """Start a process that ends with the site at the latest."""
        process = subprocess.Popen(
            [sys.executable, *program], env=self.env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def rows(self, query):
        """Read the database."""
        with psycopg.connect(self.database.dsn()) as connection:
            return connection.execute(query).fetchall()

    def after(self, attempts, what):
        """Wait until so many attempts have started, and announce the next event."""
        until(lambda: len(self.rows("select from orbit.task_attempts")) >= attempts, f"{attempts} attempts")
        print(f"{what}, with {len(self.rows('select from orbit.permits'))} tasks running", flush=True)

    def cancel(self, chance, state, count):
        """Cancel some tasks, and give their IDs."""
        found = [one.task_id for one in self.management.iter_tasks(states=[state])]
        chosen = chance.sample(found, min(count, len(found)))
        for task_id in chosen:
            with suppress(Conflict):  # it has just ended
                self.management.cancel_task(task_id)
        return chosen


def live(site, chance):
    """Play the week; give the cancelled tasks and the name of the killed worker."""
    for _ in range(TASKS):
        seconds = chance.randint(30, 120) if chance.random() < 0.15 else chance.randint(1, 15)
        site.tasks.submit(chance.choice(QUEUES), {"seconds": seconds, "listens": chance.random() < 0.5})
    old = [site.start(WORKER) for _ in range(2)]
    site.after(40, "the workers are deployed")
    workers = [site.start(WORKER) for _ in old]
    for one in old:
        one.terminate()
    site.after(70, "the server is deployed")
    site.server.terminate()
    site.server.wait()
    site.start(site.serve)
    site.after(110, f"the database stops for {OUTAGE_SECONDS} s")
    site.database.stop()
    time.sleep(OUTAGE_SECONDS)
    site.database.start()
    site.after(145, "tasks are cancelled")
    cancelled = site.cancel(chance, "running", 20) + site.cancel(chance, "queued", 5)
    site.after(185, "a worker is killed")
    workers.append(site.start(WORKER))
    workers[0].kill()
    until(lambda: not site.rows("select from orbit.tasks where state in ('queued', 'running')"), "the last task")
    for one in workers[1:]:
        one.terminate()
    assert [one.wait(180) for one in (*old, *workers[1:])] == [0] * 4, "a worker gave up tasks"
    return cancelled, str(workers[0].pid)


def audit(site, cancelled, killed):
    """Print what became of the tasks, and give those whose state does not follow from their function's log."""
    notes, counts, wrong = defaultdict(list), Counter(), []
    for task_id, what in map(str.split, site.log.read_text().splitlines()):
        notes[task_id].append(what)
    for task_id, state, result, worker in site.rows(
        "select t.task_id, t.state, t.result_json::json, a.worker_id from orbit.tasks as t"
        " left join orbit.task_attempts as a on a.attempt_id = t.current_attempt_id"
    ):
        story = " and ".join(notes[task_id]) or "never started"
        right = {"started and finished": ("succeeded", task_id)}
        if task_id in cancelled:
            right |= dict.fromkeys(("never started", "started and stopped"), ("cancelled", None))
            right["started and interrupted"] = ("needs_review", None)
        if right.get(story) != (state, result):
            if worker == killed and state == "needs_review":
                story = "its worker was killed"
            else:
                wrong.append((task_id, state, story))
        counts[f"{state}: {story}"] += 1
    print(*(f"{count:4} {what}" for what, count in sorted(counts.items())), sep="\n")
    assert counts.total() == TASKS
    return wrong


def main():
    """Fail on a wrong state, a result that no subscriber received, or a violation in the history."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    seed = parser.parse_args().seed
    print(f"seed {seed}", flush=True)
    with ExitStack() as stack:
        site = Site(stack)
        wrong = audit(site, *live(site, random.Random(seed)))
        assert not wrong, wrong
        journal = {event_id for (event_id,) in site.rows("select event_id from orbit.result_events")}
        until(lambda: site.received == journal, "the delivery of every result")
        site.orbit("events", "export", site.folder / "facts.jsonl")
        print(site.orbit("events", "verify", site.folder / "facts.jsonl"))


if __name__ == "__main__":
    main()
