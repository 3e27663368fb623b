// An Orbit consumer with a PostgreSQL inbox: commit first, acknowledge afterwards.
// Settings: ORBIT_URL, ORBIT_TOKEN, ORBIT_SUBSCRIPTION and DATABASE_URL.

import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import WebSocket from "ws";

const PROTOCOL = "orbit.events.v1";
const NACK_PROTOCOL = `${PROTOCOL}+nack`;
const CAPACITY = 8;
const PERMANENT_CLOSE_CODES = [1003, 1009, 4400, 4401, 4403, 4404];

interface Delivery {
  type: "delivery";
  subscription_id: string;
  delivery_id: string;
  event_id: string;
  lease_epoch: number;
  lease_secret: string;
  snapshot: { task_id: string; state: string; revision: number };
}
type Frame = Delivery | { type: "hello_ok" | "pull_done" } | { type: "error"; code: string; fatal: boolean };

function setting(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`${name} must be set`);
  return value;
}

const url = setting("ORBIT_URL").replace(/^http/, "ws").replace(/\/$/, "") + "/v1/events/connect";
const token = setting("ORBIT_TOKEN");
const subscription = setting("ORBIT_SUBSCRIPTION");
const pool = new pg.Pool({ connectionString: setting("DATABASE_URL"), max: CAPACITY, statement_timeout: 20_000 });
pool.on("error", (error) => console.error(`idle database connection: ${error.message}`));

/** Records the event and applies it in one statement. A duplicate or an older revision changes nothing. */
async function store(delivery: Delivery, text: string): Promise<void> {
  // JSON.parse rounds large numbers, so keep the original text. The snapshot is always the frame's last field.
  const snapshot = text.slice(text.indexOf('"snapshot":') + '"snapshot":'.length, -1);
  const { task_id, state, revision } = delivery.snapshot;
  await pool.query(
    `with received as (
       insert into inbox values ($1, $2) on conflict do nothing returning event_id)
     insert into task_results select $3, $4, $5, $6 from received
     on conflict (task_id) do update
       set state = excluded.state, revision = excluded.revision, snapshot = excluded.snapshot
       where task_results.revision < excluded.revision`,
    [delivery.subscription_id, delivery.event_id, task_id, state, revision, snapshot],
  );
}

/** Serves one connection. Resolves if reconnecting can help, and rejects otherwise. */
function consume(): Promise<void> {
  const socket = new WebSocket(url, [PROTOCOL, NACK_PROTOCOL], {
    headers: { Authorization: `Bearer ${token}` },
    handshakeTimeout: 10_000,
    maxPayload: 2 * 1024 * 1024,
  });
  const silence = setTimeout(() => socket.terminate(), 60_000); // every pull is answered within 20 s
  let requests = 0;

  function send(frame: object): void {
    if (socket.readyState === WebSocket.OPEN) socket.send(JSON.stringify({ ...frame, request_id: `r${++requests}` }));
  }

  async function handle(delivery: Delivery, text: string): Promise<void> {
    const { delivery_id, lease_epoch, lease_secret } = delivery;
    try {
      await store(delivery, text);
      send({ type: "ack", delivery_id, lease_epoch, lease_secret });
    } catch (error) {
      console.error(`event ${delivery.event_id} failed: ${error}`);
      if (socket.protocol === NACK_PROTOCOL) send({ type: "nack", delivery_id, lease_epoch, lease_secret });
    }
  }

  return new Promise((resolve, reject) => {
    socket.on("open", () => send({ type: "hello", subscription_id: subscription, capacity: CAPACITY }));
    socket.on("message", (data) => {
      silence.refresh();
      const text = data.toString();
      const frame: Frame = JSON.parse(text);
      if (frame.type === "delivery") {
        void handle(frame, text);
      } else if (frame.type === "hello_ok" || frame.type === "pull_done") {
        send({ type: "pull", max: CAPACITY, wait_ms: 20_000 }); // the server leases at most CAPACITY at a time
      } else if (frame.type === "error" && !frame.fatal) {
        reject(new Error(frame.code)); // EVENT_HISTORY_EXPIRED needs an operator; never skip ahead
      }
    });
    socket.on("unexpected-response", (_request, { statusCode = 500 }) => {
      if (statusCode < 500 && ![408, 425, 429].includes(statusCode)) reject(new Error(`refused with ${statusCode}`));
      socket.terminate();
    });
    socket.on("error", (error) => console.error(`connection: ${error.message}`));
    socket.on("close", (code) => {
      clearTimeout(silence);
      if (PERMANENT_CLOSE_CODES.includes(code)) reject(new Error(`closed with ${code}`));
      else resolve();
    });
  });
}

await pool.query(`
  create table if not exists inbox (subscription_id text, event_id text, primary key (subscription_id, event_id));
  create table if not exists task_results (
    task_id text primary key, state text not null, revision bigint not null, snapshot text not null)`);

// The process can be killed at any point: unacknowledged events return, and the inbox recognizes duplicates.
for (let backoffMs = 500; ; backoffMs = Math.min(backoffMs * 2, 30_000)) {
  const started = Date.now();
  await consume();
  if (Date.now() - started > 60_000) backoffMs = 500;
  await sleep(Math.random() * backoffMs);
}
