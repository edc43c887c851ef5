// Stops itself while it holds a lock. The test continues it after another client has acquired the lock.
import assert from "node:assert/strict";
import { writeSync } from "node:fs";
import { Client, LockLostError } from "semanode";
import { shortTTL } from "../fixtures.js";

const [, , prefix = "stopped"] = process.argv;
const client = new Client();
const acquire = (name) => client.lock(name, { ttl: shortTTL });
// Each way to observe the loss has its own lock.
const signals = await Promise.all([1, 2, 3].map(async (i) => (await acquire(`${prefix}/${i}`)).signal));
const { check, signal, release } = await acquire(prefix);
check();
writeSync(1, "acquired\n");
process.kill(process.pid, "SIGSTOP");
assert.equal(signals[0].aborted, true);
assert.ok(signals[1].reason instanceof LockLostError);
assert.throws(() => signals[2].throwIfAborted(), LockLostError);
assert.throws(check, LockLostError); // the event loop has not run since the stop
assert.ok(signal.reason instanceof LockLostError);
await assert.rejects(release(), LockLostError);
