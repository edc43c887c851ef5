// Tests, in virtual time, how the client numbers its attempts and continues after a finished one.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Attempts } from "../dist/esm/worker/idempotency.js";
import { withoutEntropy } from "./entropy.js";
import { busy, disconnect, rejection, sessionOf, startAcquire, success, times, virtual } from "./scripted.js";
import { delay, fakeNode } from "./virtual.js";

const finished = () => rejection(410, "ATTEMPT_FINISHED");
const granted = (_op, fields) => success(0, fields);

/** Starts a node that responds to acquires with `replies` in turn, and then grants them. */
function scriptedNode(replies, options) {
  return fakeNode((op, fields, connection) => {
    const reply = op === "acquire" && replies.length > 0 ? replies.shift() : granted;
    return reply(op, fields, connection);
  }, options);
}

const acquiresAt = (node) => node.requests.filter(({ op }) => op === "acquire");

/** Returns the client ID of each acquire, numbered in the order of first use. */
function clientsAt(node) {
  const clients = acquiresAt(node).map(({ fields }) => fields.client);
  const distinct = [...new Set(clients)];
  return clients.map((client) => distinct.indexOf(client));
}

test("numbers are skipped only while no attempt is open", () => {
  withoutEntropy(() => {
    const attempts = new Attempts();
    const first = attempts.begin();
    const second = attempts.begin();
    assert.deepEqual([Number(second.attempt), second.lowestOpen], [2 ** 30 + 1, 2 ** 30]);
    attempts.end(first);
    attempts.end(second);
    assert.deepEqual(attempts.begin(), { client: first.client, attempt: String(2 ** 31 + 1), lowestOpen: 2 ** 31 + 1 });
  });
});

test("a client ID is replaced before its numbers become inexact", () => {
  const attempts = new Attempts(2 ** 53 - 2 ** 32);
  const clients = new Set();
  for (let i = 0; i < 100; i++) {
    const key = attempts.begin();
    assert.ok(Number.isSafeInteger(Number(key.attempt)), key.attempt);
    clients.add(key.client);
    attempts.end(key);
  }
  assert.ok(clients.size > 1);
});

virtual("a finished attempt is not undone", async () => {
  const queued = () => busy(0);
  for (const [wait, firstReply] of [
    [0, disconnect],
    [60_000, disconnect],
    [60_000, queued],
  ]) {
    const node = await scriptedNode([firstReply, finished]);
    await startAcquire(sessionOf(node), { wait });
    assert.deepEqual(node.times("release"), []);
    const [first, repeated, next] = acquiresAt(node).map(({ fields }) => fields);
    assert.equal(repeated.attempt, first.attempt);
    assert.ok(next.lowestOpen > Number(first.attempt));
  }
});

virtual("an undo that continues in the background leaves no attempt open", async () => {
  const node = await fakeNode(disconnect);
  const session = sessionOf(node);
  await assert.rejects(startAcquire(session, { wait: 0 }), { name: "OutcomeUnknownError" });
  const later = session.attempts.begin();
  assert.equal(later.lowestOpen, Number(later.attempt));
});

virtual("a grant that is past its cutoff is undone", async () => {
  const cutOff = () => [0, 410, { error: { code: "ATTEMPT_FINISHED", message: "", reason: "revoked" } }];
  const node = await scriptedNode([cutOff]);
  await assert.rejects(startAcquire(sessionOf(node)), { name: "LockRevokedError" });
  assert.equal(node.times("release").length, 1);
});

virtual("a finished attempt on a stream is neither repeated nor undone", async () => {
  const node = await scriptedNode([granted, finished], { streams: true });
  const session = sessionOf(node);
  await startAcquire(session);
  await delay(100);
  await startAcquire(session);
  assert.deepEqual(
    acquiresAt(node).map(({ onStream }) => onStream),
    [false, true, true],
  );
  assert.deepEqual(node.times("release"), []);
});

virtual("only the second finished attempt of an acquire changes the client ID", async () => {
  for (const wait of [0, 60_000]) {
    const node = await scriptedNode([finished, granted, ...times(4, () => finished)]);
    const session = sessionOf(node);
    await startAcquire(session, { wait });
    await startAcquire(session, { wait });
    assert.deepEqual(clientsAt(node), [0, 0, 0, 0, 1, 1, 1]);
  }
});

virtual("concurrent acquires move to the same new client ID", async () => {
  let copied;
  const node = await fakeNode((op, fields) => {
    copied ??= fields.client;
    return fields.client === copied ? finished() : granted(op, fields);
  });
  const session = sessionOf(node);
  await Promise.all(times(5, () => startAcquire(session)));
  assert.equal(new Set(clientsAt(node)).size, 2);
});
