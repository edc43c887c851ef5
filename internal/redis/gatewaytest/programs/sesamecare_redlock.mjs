// Tests @sesamecare-oss/redlock, a fork of redlock, against the server whose URL is the first argument.
import assert from "node:assert/strict";
import { Redlock } from "@sesamecare-oss/redlock";
import { Redis } from "ioredis";

const hour = 3_600_000;
const refused = { name: "ExecutionError" };
const zero = new Redis(process.argv[2]);
const three = new Redis(process.argv[2], { db: 3 });
const once = new Redlock([zero], { retryCount: 0 });
const patient = new Redlock([zero], { retryCount: 10_000, retryDelay: 5, retryJitter: 2 });

// A lock on several names takes all of them or none.
let lock = await once.acquire(["fork/a", "fork/b"], hour);
await assert.rejects(once.acquire(["fork/c", "fork/b"], hour), refused);
assert.equal(await zero.exists("fork/c"), 0);

// The library's scripts select the database of its option db, whichever the connection has selected.
await assert.rejects(new Redlock([three], { retryCount: 0 }).acquire(["fork/a"], hour), refused);
assert.equal(await three.exists("fork/a"), 0);
const elsewhere = await new Redlock([zero], { retryCount: 0, db: 3 }).acquire(["fork/a"], hour);
assert.equal(await three.get("fork/a"), elsewhere.value);
await elsewhere.release();
assert.equal(await three.exists("fork/a"), 0);
assert.equal(await zero.get("fork/a"), lock.value);

lock = await lock.extend(3 * hour);
assert.equal(Math.round((await zero.pttl("fork/b")) / hour), 3);
await lock.release();
assert.equal(await zero.exists("fork/a", "fork/b"), 0);

// An expired lock cannot be extended.
const expired = await once.acquire(["fork/a"], hour);
await zero.pexpire("fork/a", 1);
const next = await patient.acquire(["fork/a"], hour);
await assert.rejects(expired.extend(hour), refused);
await next.release();

await Promise.all([zero.quit(), three.quit()]);
