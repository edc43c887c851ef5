// Follows the recipe "Work that may run without its lock" of docs/guides/recipes.md, in virtual time.
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import threads from "node:worker_threads";
import { busy, noLeader, success, virtual, waitOf } from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

// The worker's code runs in this thread, because only this one has virtual time.
const worker = new EventEmitter();
const parent = new EventEmitter();
worker.postMessage = (message) => queueMicrotask(() => parent.emit("message", message));
parent.postMessage = (message) => queueMicrotask(() => worker.emit("message", message));
worker.ref = () => {};
worker.unref = () => {};
threads.parentPort = parent;
threads.Worker = new Proxy(threads.Worker, { construct: () => worker });
syncBuiltinESMExports();
await import("../dist/esm/worker/main.js");
const sema = await import("../dist/esm/index.js");

const page = readFileSync(new URL("../../docs/guides/recipes.md", import.meta.url), "utf8");
const [, wait, errors] = /^\| TypeScript \| Pass `wait: (\d+)`\. An outage is (.*)/m.exec(page);
const outage = errors.match(/\w+Error/g).map((name) => sema[name]);

/** Follows the recipe with work that takes much longer than the limit, and adds each run to `runs`. */
async function runWithOptionalLock(node, runs = []) {
  const client = new sema.Client({ endpoints: `127.0.0.1:${node.endpoint.port}` });
  try {
    await client.withLock("a", { wait: Number(wait) }, async ({ signal }) => {
      await delay(60_000);
      signal.throwIfAborted();
      runs.push("locked");
    });
  } catch (error) {
    if (!outage.some((type) => error instanceof type)) throw error;
    assert.ok(now() < 2000, `the limit is about one second, but the call took ${now()} ms`);
    runs.push("unlocked");
  } finally {
    await client.close();
  }
  return runs;
}

virtual("work with an optional lock is skipped if the lock is busy", async () => {
  const node = await fakeNode((op, fields) => (op === "acquire" ? busy(waitOf(fields) + 10) : success(0)));
  const runs = [];
  await assert.rejects(runWithOptionalLock(node, runs), sema.LockHeldError);
  assert.deepEqual(runs, []);
});

for (const [cluster, reply] of Object.entries({
  "is healthy": () => success(0),
  "fails before the release": (op) => (op === "release" ? noLeader() : success(0)),
})) {
  virtual(`slow work runs once under its optional lock if the cluster ${cluster}`, async () => {
    assert.deepEqual(await runWithOptionalLock(await fakeNode(reply)), ["locked"]);
  });
}

for (const [missing, behavior] of Object.entries({
  leader: { reply: () => noLeader() },
  response: { reply: () => [NEVER] },
  connection: { handshake: NEVER },
})) {
  virtual(`work runs without its optional lock if there is no ${missing}`, async () => {
    const node = Object.assign(await fakeNode(() => success(0)), behavior);
    assert.deepEqual(await runWithOptionalLock(node), ["unlocked"]);
  });
}
