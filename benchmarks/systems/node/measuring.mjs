// What every system on Node measures with: the payload, the handler and the clock, as in ../system.py.

const FILLER = "x".repeat(500);
const START_SECONDS = 0.5;
const LOOK_MILLISECONDS = 2;
const SHARED_LOOK_MILLISECONDS = 20;
const SETTLE_SECONDS_MAX = 30;

/** Seconds of the monotonic clock, the same as Python's time.monotonic() on this machine. */
export const now = () => Number(process.hrtime.bigint()) / 1e9;
export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** The application's data, the same for every system. */
const payload = (number) => ({ number, filler: FILLER });

/** A function that builds a payload for each number and passes them to `write` between BEGIN and COMMIT. */
export const committing = (connection, write) => async (numbers) => {
  const payloads = numbers.map(payload);
  await connection.query("begin");
  await write(payloads);
  await connection.query("commit");
};

/** Seconds to commit `count` jobs. */
export async function timed(count, batch, commit) {
  const started = now();
  for (let first = 0; first < count; first += batch) {
    await commit(Array.from({ length: Math.min(batch, count - first) }, (_, place) => first + place));
  }
  return now() - started;
}

/** What every system's handler does: count, and note when the job came. */
export class Handler {
  reset() {
    this.handled = 0;
    this.first = 0;
    this.last = 0;
    this.arrived = new Map();
  }

  value(job) {
    const moment = now();
    if (this.handled === 0) this.first = moment;
    this.handled += 1;
    this.last = moment;
    if (job.number < 0) this.arrived.set(job.number, moment);
  }

  /** Return when `count` jobs were handled. */
  async until(count) {
    this.isShared = count === 0;
    let seen = -1;
    let since = now();
    while (this.handled < count) {
      if (this.handled !== seen) {
        seen = this.handled;
        since = now();
      } else if (now() - since > SETTLE_SECONDS_MAX) {
        throw new Error(`stopped at ${this.handled} of ${count} jobs`);
      }
      await sleep(LOOK_MILLISECONDS);
    }
  }

  /** The drain of a worker that still runs; it ends when the database has nothing left to do. */
  async drained(left) {
    const deadline = now() + SETTLE_SECONDS_MAX;
    let seen = -1;
    while ((this.isShared && seen !== this.handled) || (await left()) > 0) {
      seen = this.handled;
      if (now() > deadline) throw new Error("handled jobs were not recorded as done");
      await sleep(this.isShared ? SHARED_LOOK_MILLISECONDS : LOOK_MILLISECONDS);
    }
    return { handled: this.handled, first: this.first, last: now() };
  }

  /** Once the worker is idle, commit -1, -2, … at a steady rate; milliseconds from each call to its handler. */
  async paced(count, perSecond, commit) {
    const called = new Map();
    const start = now() + START_SECONDS;
    for (let place = 1; place <= count; place += 1) {
      await sleep(Math.max(0, (start + place / perSecond - now()) * 1000));
      called.set(-place, now());
      await commit([-place]);
    }
    await this.until(count);
    return [...this.arrived].map(([number, moment]) => (moment - called.get(number)) * 1000);
  }
}
