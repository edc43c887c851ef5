// DetachableLock.detach with real nodes. detach-failures.test.js has the cases that need a scripted one.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Client, fence } from "semanode";
import { startNode } from "semanode/testing";
import { startCluster } from "./cluster.js";
import { eventually, longTTL, shortTTL, startProxy, timeout, whenAvailable } from "./fixtures.js";

const long = { ttl: longTTL };
const DETACHED = { name: "NotHeldError", message: /was detached/ };

describe("detach", { concurrency: true, timeout }, () => {
  let node;
  let client;
  before(async () => {
    node = await startNode();
    client = node.client();
  });
  after(() => node?.stop());

  it("stops the holder, and leaves the lock to another client", async () => {
    const first = node.client();
    const lock = await first.lock("job", long);
    const { name, token, signal, detach } = lock;
    const detached = detach();
    assert.throws(() => signal.throwIfAborted(), DETACHED);
    await detached;
    assert.throws(lock.check, DETACHED);
    await assert.rejects(fence.advance(assert.fail, lock), DETACHED);

    await lock.detach();
    await lock.release();
    await first.close();
    assert.equal(await client.tryLock(name), null);
    await client.touchToken(name, token);
    assert.equal(await client.releaseToken(name, token), true);
  });

  it("keeps all names of a multi-lock after withLock has ended", async () => {
    const token = await client.withLock("first", { ...long, also: [{ name: "second" }] }, async (lock) => {
      await lock.detach();
      return lock.token;
    });
    assert.equal(await client.tryLock("second"), null);
    assert.equal(await client.releaseToken("first", token), true);
    assert.equal((await client.get("second")).free, true);
  });

  it("lets an abandoned lock expire", async (t) => {
    const lock = await client.tryLock("abandoned", { ttl: shortTTL });
    await lock.detach();
    await eventually(t, async () => (await client.get("abandoned")).free);
  });

  it("is not undone by an abort listener that releases", async () => {
    const lock = await client.lock("listener", long);
    lock.signal.addEventListener("abort", lock.release);
    await lock.detach();
    assert.equal(await client.releaseToken(lock.name, lock.token), true);
  });

  it("rejects after a release", async () => {
    const lock = await client.lock("released", long);
    await lock.release();
    await assert.rejects(lock.detach(), { name: "NotHeldError", message: /was released/ });
  });

  it("rejects a lock that was released by force, and leaves the next holder alone", async () => {
    const lock = await client.lock("forced", long);
    await client.releaseToken(lock.name, lock.token);
    const next = await client.lock("forced", long);
    const lost = { name: "LockLostError", message: /expired or was released by force/ };
    await assert.rejects(lock.detach(), lost);
    assert.throws(lock.check, lost);
    await assert.rejects(lock.release(), lost);
    await next.release();
  });

  for (const grace of [0, longTTL]) {
    it(`rejects a lock that was revoked with a grace period of ${grace} ms`, async () => {
      const lock = await client.lock(`revoked/${grace}`, long);
      await client.revoke(lock.name, lock.token, { grace });
      await assert.rejects(lock.detach(), { name: "LockRevokedError", reason: "revoked" });
    });
  }

  it("accepts a lock whose maximum hold time has not passed", async () => {
    const lock = await client.lock("bounded", { ...long, atMost: 2 * longTTL });
    await lock.detach();
  });

  it("rejects a lock that has reached its maximum hold time", async (t) => {
    const lock = await client.lock("maximum", { ttl: shortTTL, atMost: shortTTL });
    await eventually(t, () => lock.signal.aborted);
    await assert.rejects(lock.detach(), { name: "LockRevokedError", reason: "maximum" });
  });

  it("rejects in an outage, after which the lock is not renewed", async (t) => {
    const proxy = await startProxy(t, node);
    const cutOff = node.client({ endpoints: proxy.endpoints });
    const lock = await cutOff.lock("outage", { ttl: 2 * shortTTL });
    lock.markDone();
    proxy.cut = true;
    await assert.rejects(lock.detach(), { name: /^(Unavailable|OutcomeUnknown)Error$/ });
    proxy.cut = false;
    assert.throws(lock.check, DETACHED);
    await eventually(t, async () => (await client.get("outage")).free);
  });

  it("completes across a failover", async (t) => {
    const cluster = await startCluster(t);
    const client = new Client({ endpoints: cluster.endpoints });
    t.after(() => client.close());
    const lock = await client.lock("failover", long);
    let leader;
    await eventually(t, async () => {
      const { nodes } = await whenAvailable(t, () => client.status());
      leader = nodes.find((node) => node.leader);
      return leader;
    });
    await cluster.kill(leader.id);
    await lock.detach();
    await whenAvailable(t, () => client.touchToken(lock.name, lock.token));
  });
});
