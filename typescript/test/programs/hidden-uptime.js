// Only this thread finds no uptime file. The worker thread, which sets the end of the lease, must add the margin too.
import assert from "node:assert/strict";
import fs from "node:fs";
import os from "node:os";
import { longTTL } from "../fixtures.js";

const { uptime } = os;
const { readFileSync } = fs;
let readUptime = () => Math.floor(uptime());
os.uptime = () => readUptime();
fs.readFileSync = (path, ...options) => readFileSync(path === "/proc/uptime" ? "/proc/missing" : path, ...options);

const { Client, LockLostError } = await import("semanode");
const client = new Client();
await client.withLock("hidden-uptime", () => {}); // starts the worker thread
const lock = await client.lock("hidden-uptime", { ttl: longTTL });
lock.check();
const leaseWithMargin = 0.89 * longTTL - 1000;
readUptime = () => uptime() + leaseWithMargin / 1000;
assert.throws(lock.check, LockLostError);
await assert.rejects(lock.release(), LockLostError);
