// A cluster that is created again can repeat its tokens. Only the creation time shows that a grant is another one.
import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it, test } from "node:test";
import { Lease } from "../dist/esm/lease.js";
import { shortTTL, timeout } from "./fixtures.js";
import { failure, grant, mockNode } from "./mock.js";

const FIRST = "2026-03-01T10:00:00.123456789Z";
const SECOND = "2026-03-01T10:05:00Z";
const LOSS = { name: "LockLostError", message: /token now belongs to another grant/ };

const createdAt = (time, fields) => (body) => grant(body, { createdAt: time, ...fields });

/** Acquires a lock at a node that responds to renewals with `touch`, and waits until it is lost or renewed often. */
async function lose(t, touch) {
  const node = await mockNode(t, { acquire: createdAt(FIRST), touch });
  const client = node.client();
  const lock = await client.lock("a", { ttl: shortTTL });
  await Promise.race([once(lock.signal, "abort"), node.received("touch", 6)]);
  return { node, client, lock };
}

describe("a renewal", { concurrency: true, timeout }, () => {
  for (const [variant, handler] of Object.entries({
    "a later grant": createdAt(SECOND),
    "another grant that is revoked": createdAt(SECOND, { cutoff: { reason: "revoked" } }),
  })) {
    it(`is a loss without a release if it reaches ${variant}`, async (t) => {
      const { node, client, lock } = await lose(t, handler);
      assert.throws(lock.check, LOSS);
      await assert.rejects(lock.release(), LOSS);
      await client.close();
      assert.deepEqual(node.bodies("release"), []);
    });
  }

  it("that finds no lock prevents the release, because the token may be granted again", async (t) => {
    const { node, client, lock } = await lose(t, () => failure(409, "NOT_HELD"));
    await assert.rejects(lock.release(), { name: "LockLostError" });
    await client.close();
    assert.deepEqual(node.bodies("release"), []);
  });

  it("of another grant prevents a release after close, which may start a new worker thread", async (t) => {
    const { node, client, lock } = await lose(t, createdAt(SECOND));
    await client.close();
    await assert.rejects(lock.release(), LOSS);
    await client.close();
    assert.deepEqual(node.bodies("release"), []);
  });
});

test("the worker thread drops a release that crossed the renewal of another grant", { timeout }, async (t) => {
  const { node, client, lock } = await lose(t, createdAt(SECOND));
  const gone = t.mock.getter(Lease.prototype, "gone", () => false); // as if it were read a moment earlier
  await assert.rejects(lock.release(), LOSS);
  await client.close();
  assert.ok(gone.mock.callCount() > 0);
  assert.deepEqual(node.bodies("release"), []);
});
