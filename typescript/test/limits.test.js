// An error names an operator's limit and who set it.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { startNode } from "semanode/testing";
import { longTTL, shortWait, timeout } from "./fixtures.js";

describe("LockHeldError", { concurrency: true, timeout }, () => {
  let node;
  let client;
  before(async () => {
    node = await startNode();
    client = node.client({ owner: "worker" });
  });
  after(() => node?.stop());

  async function setLimit(name, limit) {
    const body = JSON.stringify({ name, limit, owner: "alice" });
    const response = await fetch(`http://${node.endpoints[0]}/v1/limit`, { method: "POST", body });
    assert.equal(response.status, 200, await response.text());
  }

  async function assertRefused(name, state) {
    const expected = { name: "LockHeldError", message: `lock "${name}" is ${state}` };
    for (const wait of [0, shortWait]) await assert.rejects(node.client().lock(name, { permits: 8, wait }), expected);
  }

  it("names the holder and the limit of a throttled name", async () => {
    await using _ = await client.lock("throttled", { permits: 8, ttl: longTTL });
    await setLimit("throttled", 1);
    await assertRefused("throttled", 'held by "worker", and is limited to 1 by "alice"');
  });

  it("does not report a paused name as held or reserved", async () => {
    await setLimit("paused", 0);
    await assertRefused("paused", 'paused by "alice"');
    const message = 'lock "paused" is not free, and is paused by "alice"';
    await assert.rejects(client.waitUntilFree("paused", { wait: 0 }), { message });
  });

  it("names the remaining holder of a paused name", async () => {
    await using _ = await client.lock("draining", { permits: 8, ttl: longTTL });
    await setLimit("draining", 0);
    await assertRefused("draining", 'held by "worker", and is paused by "alice"');
  });
});
