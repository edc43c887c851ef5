// Compares the time for leases between two threads. The argument is the expected kind of clock.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";

const require = createRequire(import.meta.url);
const path = require.resolve("../../dist/cjs/clock.js");
const { COARSE_RESOLUTION, leaseTime } = require(path);
const { clockSource } = require("../../dist/cjs/uptime.js");
assert.equal(clockSource.kind, process.argv[2]);

const resolution = COARSE_RESOLUTION + 20;
await sleep(2 * resolution); // a clock that starts again in the new thread is now too far behind

const source = `const { parentPort, workerData } = require("node:worker_threads");
  const { leaseTime } = require(workerData.path);
  parentPort.on("message", () => parentPort.postMessage(leaseTime()));`;
const worker = new Worker(source, { eval: true, workerData: { path, semanodeClockSource: clockSource } });
// The readings are spread over a second, so that they include the steps of a coarse clock.
for (let i = 0; i < 12; i++) {
  const before = leaseTime();
  worker.postMessage("read");
  const [other] = await once(worker, "message");
  const after = leaseTime();
  assert.ok(before - resolution <= other && other <= after + resolution, `${other} is not in ${before} to ${after}`);
  await sleep(100);
}
await worker.terminate();
