// Tests, in virtual time, when renewals start and how their results change the lease.
import assert from "node:assert/strict";
import { assertBetween, rejection, Scope, sessionOf, startAcquire, success, times, virtual } from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const { Renewal } = await import("../dist/esm/worker/renewal.js");
const { leaseDuration } = await import("../dist/esm/lease.js");

const TTL = 6000;
const INTERVAL = TTL / 3;
const SWITCH_TIME = TTL / 15;
/** Renewals may start this much early. */
const ADVANCE = TTL / 100;

/** Holds a lock at a node that uses `reply` for its renewals. */
async function holdAt(reply) {
  const node = await fakeNode((op, body) => (op === "touch" ? reply(body) : success(0, body)));
  const scope = new Scope();
  const { renewal } = await startAcquire(sessionOf(node), { ttl: TTL }, scope);
  return { node, lease: renewal.lease, ended: renewal.run(scope, () => {}).then(now) };
}

virtual("a renewal starts a third of the TTL after the previous one was sent", async () => {
  const { node } = await holdAt((body) => success(SWITCH_TIME / 2, body));
  await delay(5 * INTERVAL + 1);
  const starts = [0, ...node.times("touch")];
  assert.equal(starts.length, 6);
  for (let i = 1; i < starts.length; i++) assertBetween(starts[i] - starts[i - 1], INTERVAL - ADVANCE, INTERVAL);
});

virtual("a renewal starts on schedule although the previous one has no response", async () => {
  // Only the second renewal gets a response. The lease would be shorter if that came from a retry of the first.
  const { ended } = await holdAt((body) => {
    const isSecond = now() >= 2 * (INTERVAL - ADVANCE) && now() <= 2 * INTERVAL;
    return success(isSecond ? 0 : NEVER, body);
  });
  const end = 2 * INTERVAL + leaseDuration(TTL);
  assertBetween(await ended, end - 2 * ADVANCE - 1, end + 1);
});

virtual("a late response extends the lease from its own renewal, not from a newer one", async () => {
  const delays = [1.25 * INTERVAL];
  const { node, ended } = await holdAt((body) => success(delays.shift() ?? NEVER, body));
  const endedAt = await ended;
  const end = node.times("touch")[0] + leaseDuration(TTL);
  assertBetween(endedAt, end - 1, end + 1);
});

// Motivation: two rejections on the normal schedule would lose the lock.
virtual("a rejected renewal is repeated within the switch time", async () => {
  const { node, lease } = await holdAt((body) => (now() < 2.5 * INTERVAL ? rejection(429, "LIMIT") : success(0, body)));
  await delay(2 * TTL);
  const [first, second] = node.times("touch");
  assertBetween(second - first, SWITCH_TIME / 2, SWITCH_TIME + 1);
  assert.equal(lease.loss(), undefined);
});

// A successful renewal cancels the earlier ones.
// Motivation: their tries would keep connections for nothing.
virtual("a successful renewal closes the tries of earlier ones", async () => {
  // Only the first try of the second renewal gets a response.
  const delays = [0];
  const { node } = await holdAt((body) => {
    if (now() < 2 * (INTERVAL - ADVANCE)) return [NEVER];
    return success(delays.shift() ?? NEVER, body);
  });
  await delay(2 * INTERVAL - 2 * ADVANCE - 1);
  assert.ok(node.open > 1, `${node.open} connections`);
  await delay(2 * ADVANCE + 2);
  assert.equal(node.open, 1);
});

virtual("a renewal that is confirming a grant keeps to the schedule", async () => {
  const node = await fakeNode((_, body) => success(now() < INTERVAL - ADVANCE ? 1.5 * INTERVAL : 0, body));
  const renewal = new Renewal(sessionOf(node), { name: "a", token: 1n }, 0, TTL);
  await renewal.confirm(TTL, new Scope());
  renewal.stop();
  assertBetween(renewal.lease.deadline - leaseDuration(TTL), INTERVAL - ADVANCE, INTERVAL);
});

// A call on an idle stream is sent at once, and others at the end of the event loop's turn.
// Motivation: one task needs low latency, and many need few messages.
virtual("the renewals of one turn of the event loop share two messages on a stream", async () => {
  let stream;
  const reply = (op, body, connection) => {
    if (op === "ping") stream = connection;
    return success(0, body);
  };
  const session = sessionOf(await fakeNode(reply, { streams: true }));
  await startAcquire(session);
  await delay(1);
  const chunks = [];
  stream.on("data", (chunk) => chunks.push(chunk));
  const renew = () => session.renew("a", 1n, { deadline: now() + TTL, scope: new Scope(), mayStream: true });
  await Promise.all(times(50, () => new Promise(setImmediate).then(renew)));

  const data = Buffer.concat(chunks);
  let messages = 0;
  for (let at = 0; at < data.length; at += 5 + data.readUInt32BE(at + 1)) messages++;
  assert.equal(messages, 2); // the first renewal finds the stream idle, and does not wait for others
});
