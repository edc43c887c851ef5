// Waiting, cancellation and lock loss, with a real node.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { LockLostError } from "semanode";
import { startNode } from "semanode/testing";
import { awaitState, eventually, longTTL, shortTTL, startProxy, timeout, whenAvailable } from "./fixtures.js";

// The tests run in sequence, because a crowd of waiters delays everything else in the process.
describe("with a real node", { timeout: 5 * timeout }, () => {
  let node;
  let rival;
  before(async () => {
    node = await startNode();
    rival = node.client();
  });
  after(() => node?.stop());

  const list = (t, prefix) => whenAvailable(t, () => Array.fromAsync(rival.list(prefix)));

  /** Returns a client with its own connections, and the proxy that they pass through. */
  async function proxiedClient(t) {
    const proxy = await startProxy(t, node);
    return { proxy, client: node.client({ endpoints: proxy.endpoints }) };
  }

  /** Queues 10,000 waiters for `names`, and checks that the client keeps working within its connection limit. */
  async function crowd(t, prefix, nameCount, maxConnections) {
    const { proxy, client } = await proxiedClient(t);
    const names = Array.from({ length: nameCount }, (_, i) => `${prefix}/${i}`);
    const blockers = [await rival.lock(names[0], { ttl: longTTL })];
    for (let i = 1; i < nameCount; i += 32) {
      blockers.push(await rival.lock(names[i], { ttl: longTTL, also: names.slice(i + 1, i + 32) }));
    }
    const controller = new AbortController();
    t.after(() => controller.abort()); // after a failure, the waiters would slow down the later tests
    const options = { ttl: longTTL, signal: controller.signal };
    const order = [];
    const waiters = Promise.allSettled(
      Array.from({ length: 10_000 }, (_, i) =>
        client.withLock(names[i % nameCount], options, () => {
          if (order.push(i) === 20) controller.abort();
        }),
      ),
    );
    await eventually(t, async () => (await list(t, `${prefix}/`)).every(({ waiting }) => waiting > 0));

    // Another name can be acquired, and is renewed.
    await client.withLock(`${prefix}/other`, { ttl: 2 * shortTTL }, async ({ name, check }) => {
      const expiries = new Set();
      await eventually(t, async () => {
        check();
        return expiries.add(Number((await whenAvailable(t, () => client.get(name))).holders[0].expiresAt)).size > 1;
      });
    });

    await blockers[0].release();
    const failures = (await waiters).filter(({ status }) => status === "rejected").map(({ reason }) => reason);
    assert.deepEqual([...new Set(failures)], [controller.signal.reason]);
    assert.deepEqual(
      order,
      Array.from({ length: 20 }, (_, i) => i * nameCount),
    );
    assert.ok(proxy.peak > 0 && proxy.peak <= maxConnections, `${proxy.peak} connections`);
    await Promise.all(blockers.map((blocker) => blocker.release()));
    await eventually(t, async () => (await list(t, `${prefix}/`)).length === 0);
  }

  /** The tries that may stay open if the machine stalls. overload.test.js checks the limit without them. */
  const lateTries = (connectedWaiters) => 128 + connectedWaiters;

  it("10,000 waiters for one name starve neither renewals nor other names", (t) =>
    crowd(t, "one", 1, 128 + lateTries(96)));

  it("10,000 waiters for 250 names starve neither renewals nor other names", (t) =>
    crowd(t, "many", 250, 400 + lateTries(192)));

  // After a waiter leaves, the next one is admitted a turn of the event loop later.
  // Motivation: each waiter of a canceled crowd would connect first.
  it("waiters that are aborted together do not connect one after another", async (t) => {
    // The TLS handshake never completes, so each admitted waiter leaves as soon as it is aborted.
    const proxy = await startProxy(t, node);
    proxy.cut = true;
    const client = node.client({ endpoints: `https://${proxy.endpoints[0]}` });
    const controller = new AbortController();
    const waiters = Array.from({ length: 2000 }, () => client.lock("crowd", { signal: controller.signal }));
    await eventually(t, () => proxy.total > 0);
    controller.abort();
    await Promise.allSettled(waiters);
    assert.ok(proxy.total < 200, `${proxy.total} connections`);
  });

  it("an aborted waiter leaves the queue", async (t) => {
    await rival.withLock("queued", { ttl: longTTL }, async ({ name }) => {
      const controller = new AbortController();
      const waiter = rival.lock(name, { ttl: longTTL, signal: controller.signal });
      await awaitState(t, rival, name, 1, 1);
      const reason = new Error("no longer needed");
      controller.abort(reason);
      await assert.rejects(waiter, (error) => error === reason);
    });
    await awaitState(t, rival, "queued", 0, 0);
  });

  it("an acquire that is aborted around its grant leaves nothing locked", async (t) => {
    for (let delay = 0; delay < 16; delay++) {
      const names = [`racing/${delay}/a`, `racing/${delay}/b`];
      const controller = new AbortController();
      const options = { ttl: longTTL, atLeast: longTTL, also: [names[1]], signal: controller.signal };
      const acquire = rival.lock(names[0], options);
      // The event loop is blocked, so the grant may arrive but cannot be delivered before the abort.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, delay);
      controller.abort();
      await assert.rejects(acquire, { name: "AbortError" });
      for (const name of names) await awaitState(t, rival, name, 0, 0);
    }
  });

  it("the signal aborts before another client acquires the lock", async (t) => {
    const { proxy, client } = await proxiedClient(t);
    const { name, signal, release } = await client.lock("partitioned", { ttl: shortTTL });
    proxy.cut = true;
    await rival.withLock(name, () => assert.ok(signal.reason instanceof LockLostError));
    proxy.cut = false;
    await assert.rejects(release(), LockLostError);
  });
});
