// Tests how a client detects a node that is silent or has no leader, in virtual time.
import assert from "node:assert/strict";
import {
  assertBetween,
  busy,
  generated,
  rejection,
  sessionOf,
  startAcquire,
  success,
  times,
  virtual,
  waitOf,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const healthy = () => fakeNode((_, body) => success(0, body));

/** Starts a node at which the lock is busy. Without `leader`, a proxy removes its Sema-Leader header. */
async function busyNode(mayRead = true) {
  const node = await fakeNode((op, fields) => {
    if (node.frozen) return [NEVER];
    if (op === "acquire") return busy(waitOf(fields));
    if (!fields.name || (fields.stale && !node.leader)) return rejection(400, "INVALID");
    if (op === "get" && !mayRead) {
      node.denials++;
      return rejection(403, "DENIED");
    }
    if (fields.stale || op === "release") return success(0, fields);
    node.writes++;
    return node.isolated ? [NEVER] : success(0);
  });
  return Object.assign(node, { leader: "self", writes: 0, denials: 0 });
}

for (const mayRead of [true, false]) {
  for (const [fault, state, limit] of [
    ["freezes", { frozen: true }, 3000],
    ["reports no leader", { isolated: true, leader: "none" }, 1000],
    ["loses its leader and the Sema-Leader header", { isolated: true, leader: undefined }, 3000],
  ]) {
    const waiter = mayRead ? "a waiter" : "a waiter that may not read";
    // A probe is a stale get, and has no name once one was denied.
    // Motivation: an idle waiter would involve a quorum or write to the audit log every second.
    // Without `Sema-Leader`, a probe needs a quorum.
    // Motivation: without that header, a node shows in no other way that it has no leader.
    generated(`${waiter} probes without a write, and leaves a node that ${fault}`, 4, async () => {
      const first = await busyNode(mayRead);
      const acquire = startAcquire(sessionOf(first, await healthy()), { wait: 60_000 }).then(now);
      await delay(3000 + Math.random() * 5000);
      assert.deepEqual([first.writes, first.denials], [0, mayRead ? 0 : 1]);
      const failed = now();
      Object.assign(first, state);
      assertBetween(await acquire, failed, failed + limit);
    });
  }
}

virtual("a waiter stays at a healthy node without the Sema-Leader header", async () => {
  const [first, second] = [Object.assign(await busyNode(), { leader: undefined }), await healthy()];
  await assert.rejects(startAcquire(sessionOf(first, second), { wait: 5000 }), { name: "LockHeldError" });
  assert.equal(first.writes, first.times("get").length);
  assert.equal(second.requests.length, 0);
});

for (const wait of [0, 60_000]) {
  for (const handshake of [0, NEVER]) {
    const fault = handshake ? "accept no connection" : "do not respond";
    // A new client pings the other endpoints if the first is silent.
    // Motivation: every new process would lose 2 s while its first endpoint hangs.
    virtual(`first calls with a wait of ${wait} ms skip endpoints that ${fault} within 750 ms`, async () => {
      const silent = await Promise.all(times(2, () => fakeNode(() => [NEVER])));
      for (const node of silent) node.handshake = handshake;
      const session = sessionOf(...silent, await healthy());
      await Promise.all(times(10, () => startAcquire(session, { wait })));
      assertBetween(now(), 0, 750);
    });
  }
}

// A new client pings the first endpoint before the others.
// Motivation: on a slow link, every first call would be sent twice.
generated("a first call is sent once if the links or the commits are slow", 10, async () => {
  const [roundTrip, commit] = [Math.random() * 450, Math.random() * 600];
  const reply = (op, body) => (op === "get" ? rejection(400, "INVALID", roundTrip) : success(roundTrip + commit, body));
  const nodes = await Promise.all(times(3, () => fakeNode(reply)));
  for (const node of nodes) node.handshake = 2 * roundTrip;
  await startAcquire(sessionOf(...nodes));
  await delay(2000);
  assert.equal(nodes.flatMap((node) => node.times("acquire")).length, 1);
});
