// The "spread" command of the conformance driver.
import { setTimeout as sleep } from "node:timers/promises";
import clock from "./clock.cjs";

/** Milliseconds between two checks of a shard's lock. */
const CHECK_INTERVAL = 50;

/**
 * Runs a worker until SIGTERM, and reports each call of its work to the suite.
 * @param {import("../../../../typescript/dist/index.js").Client} client
 * @param {{ id: string, name: string, owner: string, ttl: number, windDown?: number, shards: string[] }} command
 *   Its durations are in microseconds.
 * @param {(event: string, fields: object) => void} emit
 * @param {import("./cleanup.mjs").Cleanup} [cleanup] replaces the work
 */
export async function spread(client, { id, name, owner, ttl, windDown = 0, shards }, emit, cleanup) {
  const options = { owner, ttl: ttl / 1000, windDown: windDown / 1000 };
  const worker = client.spread(name, shards, options, async (shard, { token, signal }) => {
    if (cleanup) return await cleanup.work(shard, { token, signal });
    const call = { id, name: shard, token: String(token) };
    emit("acquired", { ...call, at: clock.now() });
    const confirmed = await checkUntilAborted(signal);
    await sleep(options.windDown / 2);
    emit("ended", { ...call, outcome: "canceled", confirmed, at: clock.now() });
  });
  process.once("SIGTERM", () => worker.close());
  await worker.done;
  process.exit(0); // the open standard input would keep the process alive
}

/**
 * Resolves with the time of the last successful check.
 * @param {AbortSignal} signal
 */
async function checkUntilAborted(signal) {
  let confirmed = 0;
  while (true) {
    const now = clock.now(); // read first, so that a delay cannot make a correct client look late
    if (signal.aborted) return confirmed;
    confirmed = now;
    await sleep(CHECK_INTERVAL);
  }
}
