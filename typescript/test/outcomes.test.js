// Tests, in virtual time, the results that depend on which responses arrive in time.
import assert from "node:assert/strict";
import {
  busy,
  disconnect,
  noLeader,
  rejection,
  sessionOf,
  startAcquire,
  success,
  virtual,
  waitOf,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const { HeldLock } = await import("../dist/esm/lock.js");
const { waitUntilFree } = await import("../dist/esm/worker/free.js");
const { Scope } = await import("../dist/esm/worker/sync.js");

/** Starts a node that uses each reply for one acquire, and the last one from then on. Other calls succeed. */
function nodeWith(...replies) {
  const next = () => (replies.length > 1 ? replies.shift() : replies[0]);
  return fakeNode((op, body, connection) => (op === "acquire" ? next()(op, body, connection) : success(0, body)));
}

async function assertUndone({ requests }) {
  await delay(1);
  const [first, last] = [requests[0], requests.at(-1)];
  assert.deepEqual([last.op, last.fields.attempt], ["release", first.fields.attempt]);
}

virtual("an acquire reports an unknown outcome if only its retry is rejected", async () => {
  const session = sessionOf(await nodeWith(disconnect, () => rejection(403, "DENIED")));
  await assert.rejects(startAcquire(session), { name: "OutcomeUnknownError" });
  await assert.rejects(startAcquire(session), { name: "DeniedError" });
});

virtual("an acquire reports that it had no effect if no request was accepted", async () => {
  const node = await nodeWith(() => noLeader());
  await assert.rejects(startAcquire(sessionOf(node)), { name: "UnavailableError" });
  assert.deepEqual(node.times("release"), []);
});

for (const [name, last] of Object.entries({ arrives: 20, "is lost": NEVER })) {
  // A refusal from the last 2 s of a wait can be its result.
  // Motivation: the last response is lost, although the holder is known.
  virtual(`a wait reports the holder and leaves the queue if its last response ${name}`, async () => {
    const node = await nodeWith(() => busy(now() < 2100 ? 20 : last));
    const error = await startAcquire(sessionOf(node), { wait: 3000 }).catch((error) => error);
    assert.deepEqual(
      [error.name, error.lockName, error.holder?.owner, error.holder?.token],
      ["LockHeldError", node.requests[0].fields.name, "rival", 7n],
    );
    await assertUndone(node);
  });
}

virtual("a late refusal undoes the grant that a retry may get", async () => {
  const node = await nodeWith(
    () => busy(3000),
    (_, body) => success(3000, body),
  );
  await assert.rejects(startAcquire(sessionOf(node)), { name: "LockHeldError" });
  await assertUndone(node);
});

virtual("a wait that a full node rejects is undone, because the node may have queued it", async () => {
  const node = await nodeWith((_, body) => rejection(429, "LIMIT", waitOf(body)));
  await assert.rejects(startAcquire(sessionOf(node), { wait: 60_000 }), { name: "LimitReachedError" });
  await assertUndone(node);
});

virtual("waitUntilFree fails if the node does not report whether the lock is free", async () => {
  const holders = [{ owner: "other", holderToken: "7", timeout: "1s", expired: true }];
  const node = await fakeNode(() => [0, 200, { name: "a", holders, holding: 1, waiting: 0 }]);
  await assert.rejects(waitUntilFree(sessionOf(node), "a", 60_000, new Scope()), { name: "UpgradingError" });
});

// Motivation: undos count toward the rate and are never rejected, so many callers that retry would stay above it forever.
virtual("a wait that exceeds the rate limit is not undone", async () => {
  const node = await fakeNode((_op, _body, _connection, response) => {
    response.setHeader("retry-after", "1");
    return rejection(429, "LIMIT");
  });
  await assert.rejects(startAcquire(sessionOf(node), { wait: 60_000 }), {
    name: "LimitReachedError",
    retryAfter: 1000,
  });
  await delay(1);
  assert.deepEqual(node.times("release"), []);
});

virtual("a slow response does not extend the deadline of a later call", async () => {
  const session = sessionOf(await fakeNode((_, body) => success(4000, body)));
  await startAcquire(session);
  const began = now();
  await assert.rejects(startAcquire(session, { wait: 1000 }), { name: "OutcomeUnknownError" });
  assert.ok(now() - began < 1502);
});

virtual("a token keeps its precision", async () => {
  const token = 2n ** 53n + 1n;
  const node = await nodeWith((_, { name }) => [0, 200, { status: "ACQUIRED", name, token: String(token) }]);
  assert.equal((await startAcquire(sessionOf(node))).hold.token, token);
});

async function lockAt(node) {
  const session = sessionOf(node);
  const { hold, renewal } = await startAcquire(session);
  const { buffer: slab, byteOffset: offset } = renewal.lease.cells;
  const release = (done) => session.release(hold.name, hold.token, 30_000).then(done);
  return new HeldLock({ token: hold.token, parts: [hold], slab, offset }, { name: hold.name }, { release });
}

virtual("a holder learns of a loss from its release", async () => {
  const node = await fakeNode((op, body) => (op === "release" ? rejection(409, "NOT_HELD") : success(0, body)));
  await assert.rejects((await lockAt(node)).release(), { name: "LockLostError" });
});

virtual("a holder releases once", async () => {
  const node = await fakeNode((_, body) => success(0, body));
  const lock = await lockAt(node);
  await Promise.all([lock.release(), lock.release(), lock[Symbol.asyncDispose]()]);
  assert.throws(lock.check, { name: "NotHeldError" });
  assert.equal(node.times("release").length, 1);
});

// The error of a late try replaces its timeout in the message.
// Motivation: a slow handshake would hide a rejected certificate.
virtual("an error reports why a late try has failed", async () => {
  const node = await fakeNode(() => rejection(503, "NOT_LEADER", 9000));
  await assert.rejects(startAcquire(sessionOf(node)), /NOT_LEADER/);
});
