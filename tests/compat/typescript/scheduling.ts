// Usage: scheduling.js ENDPOINT
//
// A program that runs scheduled jobs, and renews and releases locks by their tokens. Change it only for an intended
// break in tests/compat/breaks.txt.
import assert from "node:assert/strict";
import { Client, LockHeldError, NotHeldError, SemaError } from "semanode";

const patience = 60_000; // generous because the machine may be busy

async function scheduledRun(client: Client, other: Client): Promise<void> {
  assert.equal(await client.runCoordinator().shouldRun("report", 600_000), true);
  // Replicas of different versions exclude each other only if they derive the same name.
  assert.equal((await other.get("cron/report")).free, false);
  assert.equal(await other.runCoordinator({ prefix: "cron/" }).shouldRun("report", 600_000), false);
}

async function block(client: Client, other: Client): Promise<void> {
  const signal = await client.withLock("block", { ttl: patience, windDown: 1000 }, async (lock) => {
    await assert.rejects(client.lock("block", { rejectNested: true }), SemaError);
    await assert.rejects(other.waitUntilFree("block", { wait: 0 }), LockHeldError);
    return lock.signal;
  });
  assert.ok(signal.reason instanceof NotHeldError);
  await other.waitUntilFree("block", { wait: patience });
}

async function byToken(client: Client, other: Client): Promise<void> {
  const { token } = await client.lock("token");
  assert.equal((await other.touchToken("token", token)).token, token);
  assert.equal(await other.releaseToken("token", token), true);
  assert.equal(await other.releaseToken("token", token), false);
  await assert.rejects(other.touchToken("token", token), NotHeldError);
}

const endpoints = process.argv[2];
const client = new Client({ endpoints });
const other = new Client({ endpoints });
for (const scenario of [scheduledRun, block, byToken]) await scenario(client, other);
await client.close({ wait: 0 });
await other.close();
