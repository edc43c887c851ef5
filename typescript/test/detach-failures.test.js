// The requests of DetachableLock.detach, and its failures, with a scripted node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it } from "node:test";
import { longTTL, shortTTL, timeout } from "./fixtures.js";
import { disconnect, failure, grant, hang, inTurn, mockNode } from "./mock.js";

const long = { ttl: longTTL };
const FIRST = "2026-03-01T10:00:00.123456789Z";
const SECOND = "2026-03-01T10:05:00Z";

const grantWith = (fields) => (body) => grant(body, fields);
const cutOff = (reason, renewableFor) => grantWith({ cutoff: { reason, renewableFor } });
const requests = (node) => node.log.map(({ op }) => op);

describe("detach", { concurrency: true, timeout }, () => {
  for (const [variant, acquire, touch] of [
    ["the same grant", grantWith({ createdAt: FIRST }), grantWith({ createdAt: FIRST })],
    ["a grant without a creation time", grantWith(), grantWith({ createdAt: FIRST })],
    ["a renewal without a creation time", grantWith({ createdAt: FIRST }), grantWith()],
  ]) {
    it(`sends one renewal and no release for ${variant}`, async (t) => {
      const node = await mockNode(t, { acquire, touch });
      const client = node.client();
      await client.withLock("a", long, (lock) => Promise.all([lock.detach(), lock.detach(), lock.release()]));
      await client.close();
      assert.deepEqual(requests(node), ["acquire", "touch"]);
    });
  }

  it("repeats its renewal if the node fails before it responds", async (t) => {
    const node = await mockNode(t, { touch: inTurn(disconnect, () => failure(503, "NOT_LEADER"), grantWith()) });
    const lock = await node.client().lock("a", long);
    await lock.detach();
    assert.deepEqual(requests(node), ["acquire", "touch", "touch", "touch"]);
  });

  for (const [variant, touch, expected] of [
    ["an ended lock", () => failure(409, "NOT_HELD"), { name: "LockLostError" }],
    ["a revocation", cutOff("revoked", "60s"), { name: "LockRevokedError", reason: "revoked" }],
    ["an unknown cutoff", cutOff("future", "60s"), { name: "LockRevokedError", reason: "revoked" }],
    ["the maximum hold time", cutOff("maximum", "0s"), { name: "LockRevokedError", reason: "maximum" }],
    ["a cluster that was created again", grantWith({ createdAt: SECOND }), { message: /belongs to another grant/ }],
    ["a missing permission", () => failure(403, "DENIED"), { name: "DeniedError" }],
  ]) {
    it(`and withLock reject at ${variant}, even after markDone`, async (t) => {
      const node = await mockNode(t, { acquire: grantWith({ createdAt: FIRST }), touch });
      const client = node.client();
      let detached;
      const result = client.withLock("a", long, (lock) => {
        lock.markDone();
        detached = lock.detach(); // the work does not wait for it
      });
      await assert.rejects(result, expected);
      await assert.rejects(detached, expected);
      await client.close();
      assert.deepEqual(node.bodies("release"), []);
    });
  }

  it("rejects a lock whose lease has lapsed, although the node would renew it", async (t) => {
    let reachable = false;
    const node = await mockNode(t, { touch: (body) => (reachable ? grant(body) : hang()) });
    const lock = await node.client().lock("a", { ttl: shortTTL });
    await once(lock.signal, "abort");
    reachable = true;
    lock.markDone();
    const lapsed = { name: "LockLostError", message: /could not be renewed in time/ };
    await assert.rejects(lock.detach(), lapsed);
    await assert.rejects(lock.release(), lapsed);
  });

  it("rejects if the client is closed before the response", async (t) => {
    const node = await mockNode(t, { touch: hang });
    const client = node.client();
    const lock = await client.lock("a", long);
    const detached = lock.detach();
    await node.received("touch");
    await client.close();
    await assert.rejects(detached, { name: "ClientClosedError" });
  });
});
