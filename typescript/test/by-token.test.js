import assert from "node:assert/strict";
import { test } from "node:test";
import { fence, InvalidRequestError } from "../dist/esm/index.js";
import { mockNode } from "./mock.js";

test("fence.advance rejects a semaphore whose node omits the permits, and the result of touchToken", async (t) => {
  const node = await mockNode(t);
  const client = node.client();
  await client.withLock("gpu", { permits: 2 }, async (lock) => {
    const holder = await client.touchToken(lock.name, lock.token);
    assert.equal(holder.permits, undefined);
    await assert.rejects(fence.advance(assert.fail, holder), InvalidRequestError);
    await assert.rejects(fence.advance(assert.fail, lock), InvalidRequestError);
  });
});
