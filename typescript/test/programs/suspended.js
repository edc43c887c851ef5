// Simulates a suspension that only this thread can notice, just after it has read the clocks.
import assert from "node:assert/strict";
import os from "node:os";
import { longTTL } from "../fixtures.js";

// The monotonic clock stands still, so the last reading of the uptime always counts as recent.
const { uptime } = os;
const stopped = process.uptime();
let suspended = 0;
process.uptime = () => stopped;
os.uptime = () => uptime() + suspended;
const suspend = () => {
  suspended += longTTL / 1000;
};

const { Client } = await import("semanode");
const client = new Client();
const when = process.argv[2];
const run = (work) => client.withLock(`suspended/${when}`, { ttl: longTTL }, work);
await run(() => {});

const calls = {
  grant() {
    const call = run(() => assert.fail("the work has started"));
    suspend();
    return call;
  },
  release: () => run(suspend),
  signal: () =>
    run(({ signal }) => {
      suspend();
      assert.equal(signal.aborted, true);
    }),
};
await assert.rejects(calls[when](), { name: "LockLostError" });
