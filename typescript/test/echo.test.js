// Tests that a client relies only on results that belong to its requests, in virtual time.
import assert from "node:assert/strict";
import { busy, Scope, sessionOf, startAcquire, success, virtual } from "./scripted.js";
import { delay, fakeNode, now } from "./virtual.js";

const acquire = (options) => (session) => startAcquire(session, options, new Scope(), "a");
const multiLock = acquire({ also: ["b", "c"] });
const renew = (session) => session.renew("a", 1n, { deadline: now() + 10_000, scope: new Scope(), mayStream: true });
const release = (session) => session.release("a", 1n, 10_000);

const parts = (...names) => names.map((name) => ({ name }));
const refusalOf = (name) => () => [0, 409, { ...busy()[2], name }];
/** Returns a reply whose result differs from the correct one in these fields. */
const resultWith = (fields) => (request) => [0, 200, { ...success(0, request)[2], ...fields }];

/** Returns a session whose node replies to the next request with `first`, and correctly from then on. */
async function sessionWith(first, streams) {
  const node = await fakeNode((_, request) => success(0, request), { streams });
  const session = sessionOf(node);
  await startAcquire(session);
  await delay(100);
  const requests = [];
  node.reply = (op, request, connection) => {
    if (op === "ping") return success(0);
    requests.push({ ...node.requests.at(-1), connection });
    return requests.length === 1 ? first(request) : success(0, request);
  };
  return { session, requests };
}

async function assertRepeated(call, reply, streams) {
  const { session, requests } = await sessionWith(reply, streams);
  await call(session);
  await delay(1);
  const [first, second] = requests;
  assert.deepEqual([requests.length, first.onStream, first.connection.destroyed], [2, streams, true]);
  assert.equal(second.op, first.op);
  if (second.op === "acquire") assert.equal(second.fields.retry, true);
}

for (const [protocol, streams] of Object.entries({ "HTTP/1.1": false, "a stream": true })) {
  for (const [result, call, fields] of [
    ["a grant for another name", acquire(), { name: "b" }],
    ["a grant for another owner", acquire(), { owner: "rival" }],
    ["a renewal of another name", renew, { name: "b" }],
    ["a renewal of another token", renew, { token: "2" }],
  ]) {
    virtual(`${result} on ${protocol} closes the connection, and the call is repeated`, () =>
      assertRepeated(call, resultWith(fields), streams),
    );
  }
}

for (const [result, call, reply] of [
  ["a grant with further names", acquire(), resultWith({ also: parts("b") })],
  ["a grant without the further names", multiLock, resultWith({ also: undefined })],
  ["a grant with other further names", multiLock, resultWith({ also: parts("b", "d") })],
  ["a refusal of another name", multiLock, refusalOf("d")],
  ["a release of another name", release, resultWith({ name: "b" })],
  ["a release of another token", release, resultWith({ token: "2" })],
]) {
  virtual(`${result} closes the connection, and the call is repeated`, () => assertRepeated(call, reply, false));
}

for (const [result, call, reply] of [
  ["a grant with its owner", acquire(), resultWith({ owner: "owner" })],
  ["a grant with its further names in another order", multiLock, resultWith({ also: parts("c", "b") })],
  ["a release without a name and a token", release, () => [0, 200, { released: true }]],
]) {
  virtual(`${result} is accepted`, async () => {
    const { session, requests } = await sessionWith(reply, false);
    await call(session);
    assert.equal(requests.length, 1);
  });
}

virtual("a multi-lock accepts the refusal of any of its names", async () => {
  const { session } = await sessionWith(refusalOf("c"), false);
  await assert.rejects(multiLock(session), { name: "LockHeldError" });
});
