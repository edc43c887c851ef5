// Lock.markDone with a real node.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { LockLostError } from "semanode";
import { startNode } from "semanode/testing";
import { longTTL, timeout } from "./fixtures.js";

const long = { ttl: longTTL };

/** Returns a list that receives the warnings about a loss. */
function lossWarnings(t) {
  const warnings = [];
  t.mock.method(process, "emitWarning", (message) => {
    if (message.includes("lock was lost")) warnings.push(message);
  });
  return warnings;
}

describe("markDone", { timeout }, () => {
  let node;
  let client;
  before(async () => {
    node = await startNode();
    client = node.client();
  });
  after(() => node?.stop());

  it("makes withLock return its result and warn of a loss", async (t) => {
    const warnings = lossWarnings(t);
    const result = await client.withLock("result", long, async ({ name, token, markDone }) => {
      await client.releaseToken(name, token);
      markDone();
      return "committed";
    });
    assert.equal(result, "committed");
    assert.match(warnings.join(), /"result"/);
  });

  it("keeps the signal and check, and warns once for all releases", async (t) => {
    const warnings = lossWarnings(t);
    const closing = node.client();
    const lock = await closing.lock("check", long);
    lock.markDone();
    await closing.close();
    assert.ok(lock.signal.reason instanceof LockLostError);
    assert.throws(lock.check, LockLostError);
    await Promise.all([lock[Symbol.asyncDispose](), lock.release(), lock.release()]);
    assert.equal(warnings.length, 1);
  });

  it("keeps an error of the work, even a loss", async (t) => {
    lossWarnings(t);
    const closing = node.client();
    const result = closing.withLock("error", long, async (lock) => {
      lock.markDone();
      await closing.close();
      lock.check();
    });
    await assert.rejects(result, LockLostError);
  });

  it("keeps an intact lock until its release, without a warning", async (t) => {
    const warnings = lossWarnings(t);
    await client.withLock("intact", long, async (lock) => {
      lock.markDone();
      assert.equal(await client.tryLock("intact"), null);
    });
    assert.equal((await client.get("intact")).holding, 0);
    assert.deepEqual(warnings, []);
  });
});
