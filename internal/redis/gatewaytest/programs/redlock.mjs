// Tests redlock and ioredis against the server whose URL is the first argument.
import assert from "node:assert/strict";
import { Redis } from "ioredis";
import Redlock, { ExecutionError } from "redlock";

const hour = 3_600_000;
const client = new Redis(process.argv[2]);
const once = new Redlock([client], { retryCount: 0 });
const patient = new Redlock([client], { retryCount: 10_000, retryDelay: 5, retryJitter: 2 });

// A lock on several names takes all of them or none.
let lock = await once.acquire(["redlock/a", "redlock/b"], hour);
await assert.rejects(once.acquire(["redlock/c", "redlock/b"], hour), ExecutionError);
assert.equal(await client.exists("redlock/c"), 0);

lock = await lock.extend(3 * hour);
assert.equal(Math.round((await client.pttl("redlock/b")) / hour), 3);
await lock.release();
assert.equal(await client.exists("redlock/a", "redlock/b"), 0);

// An expired lock can be neither extended nor released.
const expired = await once.acquire(["redlock/a"], hour);
await client.pexpire("redlock/a", 1);
const next = await patient.acquire(["redlock/a"], hour);
await assert.rejects(expired.extend(hour), ExecutionError);
await assert.rejects(expired.release(), ExecutionError);
await next.release();

let holders = 0;
async function work() {
  for (let i = 0; i < 5; i++) {
    const held = await patient.acquire(["redlock/a"], hour);
    holders++;
    assert.equal(await client.get("redlock/a"), held.value);
    assert.equal(holders, 1);
    holders--;
    await held.release();
  }
}
await Promise.all([work(), work(), work(), work()]);
await client.quit();
