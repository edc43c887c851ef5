// The client behind a proxy that forwards the HTTP API over HTTP/2.
import assert from "node:assert/strict";
import { test } from "node:test";
import { timeout } from "./fixtures.js";
import { mockNode } from "./mock.js";

test("an empty 415 ends every kind of call, and names the cause", { timeout }, async (t) => {
  const reject = () => [415, ""];
  const node = await mockNode(t, { acquire: reject, release: reject, get: reject, status: reject, watch: reject });
  const client = node.client();
  const cause = /requires HTTP\/1\.1/;
  await assert.rejects(client.get("job"), { name: "InvalidRequestError", message: cause });
  await assert.rejects(client.lock("job"), cause);
  await assert.rejects(client.waitUntilFree("job"), cause);
  await assert.rejects(client.status(), cause);
  await assert.rejects(client.watch().next(), cause);
});
