// Stops itself while it holds a lock. The test continues it after another client has acquired the lock.
import assert from "node:assert/strict";
import { writeSync } from "node:fs";
import { Client, LockLostError } from "semanode";
import { shortTTL } from "../fixtures.js";

const { check, signal, release } = await new Client().lock("stopped", { ttl: shortTTL });
check();
writeSync(1, "acquired\n");
process.kill(process.pid, "SIGSTOP");
assert.throws(check, LockLostError); // the event loop has not run since the stop
assert.ok(signal.reason instanceof LockLostError);
await assert.rejects(release(), LockLostError);
