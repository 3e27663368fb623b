// pg-boss: a partition per queue, jobs fetched and completed in batches.

import { createRequire } from "node:module";

import { Handler, committing, sleep, timed } from "./measuring.mjs";

const require = createRequire(`${process.env.BENCH_NODE_MODULES}/`);
const { PgBoss } = require("pg-boss");
const { Pool } = require("pg");

const BATCH = 500;
const POLL_SECONDS = 0.5;
const QUEUE = "bench";

const handler = new Handler();
let boss;
let pool;
let connection;
let commit;

async function left() {
  const { rows } = await pool.query("select count(*)::int as n from pgboss.job where name = $1 and state < 'completed'", [
    QUEUE,
  ]);
  return rows[0].n;
}

export const system = {
  settings: `fetch and complete in batches of ${BATCH}; for latency, work() polling every ${POLL_SECONDS} s, its shortest`,

  versions: () => ({ "pg-boss": require("pg-boss/package.json").version, node: process.version }),

  async setup(dsn, install) {
    pool = new Pool({ connectionString: dsn, max: 2 });
    boss = new PgBoss({ connectionString: dsn, supervise: false, schedule: false });
    boss.on("error", (error) => console.error(error));
    await boss.start();
    if (install) await boss.createQueue(QUEUE, { partition: true });
    connection = await pool.connect();
    const db = { executeSql: (text, values) => connection.query(text, values) };
    commit = committing(connection, (payloads) => {
      if (payloads.length === 1) return boss.send(QUEUE, payloads[0], { db });
      const jobs = payloads.map((data) => ({ data }));
      return boss.insert(QUEUE, jobs, { db });
    });
  },

  append: (count, batch) => timed(count, batch, commit),

  async drain(count) {
    handler.reset();
    while (count === 0 || handler.handled < count) {
      const jobs = await boss.fetch(QUEUE, { batchSize: BATCH });
      if (jobs.length === 0) {
        if (count === 0) break;
        await sleep(5);
        continue;
      }
      for (const job of jobs) handler.value(job.data);
      await boss.complete(
        QUEUE,
        jobs.map((job) => job.id),
      );
    }
    return handler.drained(left);
  },

  async latency(count, perSecond) {
    handler.reset();
    await boss.work(QUEUE, { batchSize: BATCH, pollingIntervalSeconds: POLL_SECONDS }, async (jobs) => {
      for (const job of jobs) handler.value(job.data);
    });
    const found = await handler.paced(count, perSecond, commit);
    await boss.offWork(QUEUE);
    return found;
  },

  async close() {
    await boss.stop({ graceful: false });
    connection.release();
    await pool.end();
  },
};
