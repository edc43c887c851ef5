// The client behind a proxy that forwards the HTTP API over HTTP/2.
import assert from "node:assert/strict";
import { test } from "node:test";
import { timeout } from "./fixtures.js";
import { mockNode } from "./mock.js";

for (const [kind, body] of Object.entries({ empty: "", JSON: { error: { code: "HTTP1_REQUIRED", message: "" } } })) {
  const reject = () => [415, body];
  const handlers = { acquire: reject, release: reject, get: reject, status: reject, watch: reject };

  test(`415 from every endpoint ends each kind of call, and names the cause (${kind})`, { timeout }, async (t) => {
    const [first, second] = [await mockNode(t, handlers), await mockNode(t, handlers)];
    const client = first.client({ endpoints: [first.endpoint, second.endpoint] });
    const cause = /requires HTTP\/1\.1/;
    await assert.rejects(client.get("job"), { name: "InvalidRequestError", message: cause });
    await assert.rejects(client.lock("job"), cause);
    await assert.rejects(client.waitUntilFree("job"), cause);
    await assert.rejects(client.status(), cause);
    await assert.rejects(client.watch().next(), cause);
  });

  // Status 415 is final only if every endpoint returns it.
  // Motivation: one proxy may be misconfigured.
  test(`415 from one endpoint causes a failover (${kind})`, { timeout }, async (t) => {
    const [first, second] = [await mockNode(t, handlers), await mockNode(t)];
    const client = first.client({ endpoints: [first.endpoint, second.endpoint] });
    assert.equal(await client.withLock("job", () => "done"), "done");
    await first.received("acquire");
  });
}
