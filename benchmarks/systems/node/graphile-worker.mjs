// Graphile Worker: SQL functions, jobs fetched ahead into a local queue, done jobs deleted in batches.

import { createRequire } from "node:module";

import { Handler, committing, timed } from "./measuring.mjs";

const require = createRequire(`${process.env.BENCH_NODE_MODULES}/`);
const { Logger, makeWorkerUtils, run } = require("graphile-worker");
const { version } = require("./node_modules/graphile-worker/package.json"); // the package does not export it
const { Pool } = require("pg");

const CONCURRENCY = 24;
const LOCAL_QUEUE = 500;
const COMPLETE_MILLISECONDS = 0;
const TASK = "bench";
// Its SQL API, because the JavaScript one cannot join the caller's transaction.
const ADD_JOBS = `select id from graphile_worker.add_jobs(
  array(select json_populate_recordset(null::graphile_worker.job_spec, $1::json)))`;

const handler = new Handler();
const logger = new Logger(() => () => {});
let pool;
let commit;
let utils;
let connection;

async function start() {
  handler.reset();
  return run(
    {
      pgPool: pool,
      logger,
      noHandleSignals: true,
      preset: {
        worker: {
          concurrentJobs: CONCURRENCY,
          localQueue: { size: LOCAL_QUEUE },
          completeJobBatchDelay: COMPLETE_MILLISECONDS,
          failJobBatchDelay: COMPLETE_MILLISECONDS,
        },
      },
    },
    { [TASK]: (job) => handler.value(job) },
  );
}

async function left() {
  const { rows } = await pool.query("select count(*)::int as n from graphile_worker.jobs");
  return rows[0].n;
}

export const system = {
  settings: `concurrency ${CONCURRENCY}, local queue ${LOCAL_QUEUE}, completions in batches`,

  versions: () => ({ "graphile-worker": version, node: process.version }),

  async setup(dsn, install) {
    pool = new Pool({ connectionString: dsn, max: CONCURRENCY + 4 });
    pool.on("error", console.error).on("connect", (client) => client.on("error", console.error));
    utils = await makeWorkerUtils({ pgPool: pool, logger });
    if (install) await utils.migrate();
    connection = await pool.connect();
    commit = committing(connection, (payloads) => {
      const jobs = JSON.stringify(payloads.map((payload) => ({ identifier: TASK, payload })));
      return connection.query({ name: "add", text: ADD_JOBS, values: [jobs] });
    });
  },

  append: (count, batch) => timed(count, batch, commit),

  async drain(count) {
    const runner = await start();
    await handler.until(count);
    const drained = await handler.drained(left);
    await runner.stop();
    return drained;
  },

  async latency(count, perSecond) {
    const runner = await start();
    const found = await handler.paced(count, perSecond, commit);
    await runner.stop();
    return found;
  },

  async close() {
    connection.release();
    await utils.release();
    await pool.end();
  },
};
