// Usage: locks.js ENDPOINT SEMANODE
//
// A program that uses the basic calls. On the node, "forever" must be a lock without a TTL, and "reserved" a name that
// is reserved by a multi-lock that waits for "blocker". Change it only for an intended break in tests/compat/breaks.txt.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { Client, ClientClosedError, InvalidRequestError, LockHeldError, LockRevokedError } from "semanode";
import { startNode } from "semanode/testing";

const patience = 60_000; // generous because the machine may be busy

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const result: T[] = [];
  for await (const item of items) result.push(item);
  return result;
}

async function exclusiveLock(client: Client, other: Client): Promise<void> {
  const first = await client.withLock("exclusive", { owner: "alice" }, async (lock) => {
    lock.check();
    assert.deepEqual([lock.name, lock.fence, lock.slots], ["exclusive", String(lock.token), [0]]);
    assert.equal(await other.tryLock("exclusive"), null);
    await assert.rejects(
      other.lock("exclusive", { wait: 0 }),
      (error) => error instanceof LockHeldError && error.holder?.owner === "alice" && error.holder.token === lock.token,
    );
    const [holder] = (await other.get("exclusive")).holders;
    assert.deepEqual([holder?.ttl, holder?.createdAt instanceof Date], [30_000, true]);
    return lock.token;
  });
  await using next = await other.lock("exclusive");
  assert.ok(next.token > first);
}

async function queue(client: Client, other: Client): Promise<void> {
  const lock = await client.lock("queue");
  const waiter = other.withLock("queue", { owner: "bob", wait: patience }, ({ token }) => token);
  const signal = AbortSignal.timeout(patience);
  while ((await client.get("queue", { line: 5, signal })).line?.[0]?.owner !== "bob") await setTimeout(20);
  await lock.release();
  assert.ok((await waiter) > lock.token);
}

async function multiLock(client: Client, other: Client): Promise<void> {
  const also = [{ name: "m/pool", permits: 3, weight: 2 }, { name: "m/doc", shared: true }, "m/b"];
  const token = await client.withLock("m/a", { ttl: 60_000, atMost: 3_600_000, also }, async (lock) => {
    assert.deepEqual(lock.parts[1]?.slots, [0, 1]);
    const names = (await all(other.list("m/"))).map(({ name }) => name);
    assert.deepEqual(names, ["m/a", "m/b", "m/doc", "m/pool"]);
    const pool = await other.get("m/pool");
    assert.deepEqual([pool.permitsInUse, pool.permitLimit, pool.holders[0]?.cutoff?.reason], [2, 3, "maximum"]);
    for await (const change of other.watch("m/a", { signal: AbortSignal.timeout(patience) })) {
      if (change.semaphores[0]?.holders[0]?.token === lock.token) break;
    }
    return lock.token;
  });
  const [record] = await all(other.history({ token }));
  assert.deepEqual([record?.parts.length, record?.end], [4, "released"]);

  await client.withLock("daily", { atLeast: 600_000 }, () => {});
  assert.equal((await other.get("daily")).holders[0]?.finished, true);
}

async function revocation(client: Client, other: Client): Promise<void> {
  await assert.rejects(
    client.withLock("revoked", { ttl: 12_000 }, async ({ token, signal }) => {
      await other.revoke("revoked", token, { grace: patience });
      await setTimeout(patience, undefined, { signal });
    }),
    (error) => error instanceof LockRevokedError && error.reason === "revoked",
  );
}

async function busyNames(client: Client): Promise<void> {
  const forever = await client.get("forever");
  assert.deepEqual([forever.free, forever.holders[0]?.neverExpires], [false, true]);
  const reserved = await client.get("reserved");
  assert.deepEqual([reserved.free, reserved.reservations?.[0]?.waitingFor], [false, "blocker"]);
}

const [endpoints, binary] = process.argv.slice(2);
const client = new Client({ endpoints });
const other = new Client({ endpoints });
for (const scenario of [exclusiveLock, queue, multiLock, revocation, busyNames]) await scenario(client, other);
assert.ok((await client.status()).nodes.some((node) => node.leader));
await assert.rejects(client.lock("x".repeat(600)), InvalidRequestError);
await client.close();
await assert.rejects(client.get("exclusive"), ClientClosedError);

await using node = await startNode({ binary, timeout: patience });
await exclusiveLock(node.client(), node.client());
