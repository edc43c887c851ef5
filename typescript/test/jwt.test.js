import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { inspect } from "node:util";
import { Client, InvalidRequestError, UnauthenticatedError } from "../dist/esm/index.js";
import { decodeToken } from "../dist/esm/settings.js";
import { disconnect, failure, grant, inTurn, mockNode } from "./mock.js";

const JWT = `eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhcGkifQ.${"Ab3-".repeat(20)}`;
const reject = () => failure(401, "UNAUTHENTICATED");
const work = () => "done";

/** Returns a check for an InvalidRequestError that does not show the JWT. */
const hiding = (message) => (error) =>
  error instanceof InvalidRequestError && message.test(error.message) && !inspect(error).includes("eyJ");

test("a signed JWT of at most 8 KiB is an access token", () => {
  assert.equal(decodeToken(Buffer.from(`\uFEFF${JWT}\r\n`)), JWT);
  for (const token of [JWT + "x".repeat(8192), JWT.slice(0, JWT.lastIndexOf(".") + 1)]) {
    assert.throws(() => new Client({ token }), hiding(/a signed JWT of at most 8 KiB/));
  }
});

test("a JWT in another setting is rejected and hidden", () => {
  for (const setting of ["endpoints", "ca", "cert", "serverName"]) {
    assert.throws(() => new Client({ [setting]: JWT }), hiding(/contains an access token/), setting);
  }
  assert.throws(() => new Client({ tokenFile: JWT }), hiding(/cannot read the token file/));
});

test("an error hides a JWT in the name of a lock", async (t) => {
  const node = await mockNode(t, { acquire: () => failure(400, "INVALID") });
  await assert.rejects(node.client().withLock(`jobs/${JWT}`, work), hiding(/INVALID/));
});

test("a new acquire outlasts one rejecting node during an election", async (t) => {
  const noLeader = Array(5).fill(() => failure(503, "NOT_LEADER"));
  const rejecting = await mockNode(t, { acquire: reject });
  const electing = await mockNode(t, { acquire: inTurn(...noLeader, (body) => grant(body)) });
  const client = rejecting.client({ endpoints: [rejecting.endpoint, electing.endpoint], token: JWT });
  assert.equal(await client.withLock("a", work), "done");
});

const failures = { "a proxy's error": () => [502, "bad gateway"], "no response": disconnect };
for (const [kind, fail] of Object.entries(failures)) {
  test(`a read outlasts one rejecting node while the other gives ${kind}`, async (t) => {
    const rejecting = await mockNode(t, { get: reject });
    const hasRecovered = () => rejecting.bodies("get").length >= 4;
    const free = [200, { name: "a", holders: [], holding: 0, waiting: 0 }];
    const recovering = await mockNode(t, { get: (...request) => (hasRecovered() ? free : fail(...request)) });
    const client = rejecting.client({ endpoints: [rejecting.endpoint, recovering.endpoint], token: JWT });
    assert.deepEqual((await client.get("a")).holders, []);
  });
}

test("a rejection by all reachable nodes is final", async (t) => {
  const node = await mockNode(t, { acquire: reject });
  const stopped = await mockNode(t);
  await once(stopped.server.close(), "close");
  const client = node.client({ endpoints: [node.endpoint, stopped.endpoint], token: JWT });
  await assert.rejects(client.withLock("a", work), UnauthenticatedError);
  assert.equal(node.bodies("acquire").length, 4);
});

test("a minority that never responds does not hide a rejection", async (t) => {
  const nodes = await Promise.all([disconnect, reject, reject].map((get) => mockNode(t, { get })));
  const client = nodes[0].client({ endpoints: nodes.map((node) => node.endpoint), token: JWT });
  await assert.rejects(client.get("a"), UnauthenticatedError);
});

test("an error hides a static token, but no ordinary name", async (t) => {
  const token = "sema_fI69rdxK9-rZ-bhNU9seUXRF3epxIxKQu1vzRf-76fJtEc5_";
  const name = "sema_orders_3F2504E0-4F89-11D3-9A0C-0305E82C3301_charge_v2";
  const node = await mockNode(t, { acquire: () => failure(400, "INVALID") });
  await assert.rejects(node.client().withLock(`sema_jobs_${token}`, work), (error) => !inspect(error).includes("fI69"));
  await assert.rejects(node.client().withLock(name, work), { lockName: name });
  assert.throws(() => new Client({ endpoints: token }), /an endpoint contains an access token/);
});

test("a new acquire reaches the last of five nodes", async (t) => {
  let tries = 0;
  const acquire = (body) => (++tries < 5 ? reject() : grant(body));
  const nodes = await Promise.all(Array.from({ length: 5 }, () => mockNode(t, { acquire })));
  const client = nodes[0].client({ endpoints: nodes.map((node) => node.endpoint), token: JWT });
  assert.equal(await client.withLock("a", work), "done");
});

// Unlike an acquire that waits without a limit, a read does not start again after it has failed.
test("a read outlasts one rejecting node during an election", async (t) => {
  const noLeader = Array(5).fill(() => failure(503, "NOT_LEADER"));
  const free = ({ name }) => [200, { name, holders: [], holding: 0, waiting: 0 }];
  const rejecting = await mockNode(t, { get: reject });
  const electing = await mockNode(t, { get: inTurn(...noLeader, free) });
  const client = rejecting.client({ endpoints: [rejecting.endpoint, electing.endpoint], token: JWT });
  assert.deepEqual((await client.get("a")).holders, []);
});
