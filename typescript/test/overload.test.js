// Tests backoff, the retry budget and busy nodes in virtual time.
import assert from "node:assert/strict";
import {
  assertBetween,
  busy,
  isLong,
  noLeader,
  Scope,
  sessionOf,
  startAcquire,
  success,
  times,
  virtual,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

// These modules must load after the clock has been replaced.
const { acquireRequest } = await import("../dist/esm/arguments.js");
const { Acquire } = await import("../dist/esm/worker/acquire.js");
const { Budget } = await import("../dist/esm/worker/budget.js");
const { watch } = await import("../dist/esm/worker/watch.js");

const TTL = 3_600_000;

const sum = (nodes, count) => nodes.reduce((total, node) => total + count(node), 0);
const acquire = (session, wait = 0) => startAcquire(session, { wait, ttl: TTL });
const renew = (session, within = 10_000) => session.renew("a", 1n, { deadline: now() + within, scope: new Scope() });
const release = (session) => session.release("a", 1n, TTL);
const inBackground = (calls) => void Promise.allSettled(calls);

virtual("the budget allows a burst, then a rate, and delays no retry beyond a second", async () => {
  const budget = new Budget();
  times(100, () => budget.earn()); // unused credit is capped
  const ends = await Promise.all(times(200, () => budget.sleep(0, NEVER, new Scope()).then(now)));
  assert.equal(ends.filter((at) => at === 0).length, 20);
  assert.equal(ends.filter((at) => at > 0 && at < 490).length, 9);
  assertBetween(Math.max(...ends), 950, 1001);
  assert.ok(new Set(ends).size > 100);
});

virtual("the budget keeps a longer pause, and leaves time before the deadline", async () => {
  const budget = new Budget();
  await Promise.all(times(100, () => budget.sleep(0, 400, new Scope())));
  assertBetween(now(), 200, 201);
  const ends = await Promise.all(times(100, () => budget.sleep(3000, NEVER, new Scope()).then(now)));
  for (const at of ends) assertBetween(at, 3200, 3202);
});

// Each successful retry earns two more.
// Motivation: recovery would take too long at the retry budget's fixed rate.
virtual("successful retries double the next round", async () => {
  const [failing, healthy] = [await fakeNode(() => noLeader()), await fakeNode((_, body) => success(100, body))];
  const session = sessionOf(failing, healthy);
  await Promise.all(times(64, () => acquire(session)));
  const arrivals = healthy.times("acquire");
  assertBetween(arrivals.filter((at) => at < 100).length, 20, 22);
  assert.equal(arrivals.length, 64);
  assertBetween(Math.max(...arrivals), 100, 250);
});

for (const [name, call, exempt] of [
  ["an acquire", (session) => acquire(session), false],
  ["a release", release, false],
  ["a watch", (session) => watch(session, "", new Scope()).next(), false],
  ["a renewal", (session) => renew(session), true],
  ["a wait", (session) => acquire(session, 20_000), true],
]) {
  // Retries share a budget.
  // Motivation: many failing calls would add to an overload.
  // Renewals and queued waiters are exempt from the budget.
  // Motivation: they would lose their lock or position.
  virtual(`the retries of ${name} ${exempt ? "are exempt from" : "wait for"} the budget`, async () => {
    const node = await fakeNode(() => noLeader());
    const session = sessionOf(node);
    inBackground(times(30, () => call(session)));
    await delay(450);
    assertBetween(node.requests.length - 30, ...(exempt ? [4 * 30, 8 * 30] : [20, 29]));
  });
}

// Each kind of call has its own share of the connections.
// Motivation: acquires would starve renewals and releases.
virtual("a renewal and a release do not wait for the connections of acquires", async () => {
  const session = sessionOf(await fakeNode((op) => success(op === "acquire" ? NEVER : 0)));
  inBackground(times(500, () => acquire(session)));
  await delay(1000);
  await renew(session);
  await release(session);
  assert.equal(now(), 1000);
});

// The retries of releases go first.
// Motivation: acquires wait for those releases.
virtual("the retry of a release goes before those of acquires", async () => {
  const node = await fakeNode(() => noLeader());
  const session = sessionOf(node);
  inBackground(times(200, () => acquire(session)));
  await delay(100);
  inBackground([release(session)]);
  await delay(100);
  assert.ok(node.times("release").length >= 2);
});

// A wait that has lasted resets its backoff.
// Motivation: failures that are far apart would add up to long pauses.
virtual("a wait that lasted resets its backoff", async () => {
  const replies = [busy(0), ...times(10, () => noLeader()), noLeader(3000)];
  const node = await fakeNode((op, body) => (op === "acquire" && replies.shift()) || success(0, body));
  await acquire(sessionOf(node), 60_000);
  const [lasting, last] = node.times("acquire").slice(-2);
  assert.ok(lasting > 1000);
  assertBetween(last - lasting, 3000, 3026);
});

for (const fastest of [1000, 3000]) {
  for (const size of [1, 3]) {
    for (const queues of [false, true]) {
      const subject = `${size} nodes that take ${fastest} to 3000 ms${queues ? " for waiters" : ""}`;
      // The switch time grows to twice a node's slowest recent response.
      // Motivation: eager retries would add to an overload.
      virtual(`${subject} get few extra requests and connections`, async () => {
        const [workers, cycles] = [30, 5];
        const granted = new Set();
        const reply = (op, body) => {
          if (isLong(body)) granted.add(body.name);
          const after = fastest + Math.random() * (3000 - fastest);
          return queues && op === "acquire" && !granted.has(body.name) ? busy(after) : success(after, body);
        };
        const nodes = await Promise.all(times(size, () => fakeNode(reply)));
        const session = sessionOf(...nodes);
        const work = async () => {
          for (let cycle = 0; cycle < cycles; cycle++) {
            await acquire(session, queues ? 60_000 : 0);
            await release(session);
          }
        };
        await Promise.all(times(workers, work));
        // A waiter repeats each of its two requests if its node is silent, because it could lose its position.
        const [perCycle, repeats] = queues ? [3, 2 * cycles] : [2, 1];
        const requests = sum(nodes, (node) => node.times("acquire").length + node.times("release").length);
        const connections = sum(nodes, (node) => node.connections);
        assertBetween(requests, workers * cycles * perCycle, workers * (cycles * perCycle + repeats));
        const probes = queues ? 3 * size * cycles : 0; // three overlap, and each repeat closes idle connections
        const pings = size > 1 ? size : 0; // once, because the first endpoint seems silent
        assertBetween(connections, workers, workers * (1 + repeats) + probes + pings);
      });
    }
  }
}

// A late try stays open.
// Motivation: a slow node looks like a frozen one, and would never complete a call.
virtual("a late response completes a renewal", async () => {
  await renew(sessionOf(...(await Promise.all(times(3, () => fakeNode(() => success(3000)))))), 4000);
  assert.equal(now(), 3000);
});

// A request is written only after the handshake.
// Motivation: a slow handshake would deliver requests that are no longer needed.
virtual("a slow handshake completes its try, and later tries send no request", async () => {
  const node = await fakeNode((_, body) => success(0, body));
  node.handshake = 3000;
  const session = sessionOf(node);
  await Promise.all(times(10, () => acquire(session)));
  assert.equal(node.requests.length, 10);
});

virtual("a watch starts at a busy node", async () => {
  const node = await fakeNode(() => [3000, 200, 'data: {"synced":true}\n\n']);
  assert.ok((await watch(sessionOf(node), "", new Scope()).next()).value.synced);
});

for (const past of ["fast", "busy, then fast", "busy, then idle", "without a leader"]) {
  for (const [wait, failover] of [
    [0, 2000],
    [20_000, 1900],
  ]) {
    // Slow responses count only for a limited time.
    // Motivation: a node that was busy long ago would keep calls waiting when it freezes.
    virtual(`a call with a wait of ${wait} ms soon leaves a frozen node that was ${past}`, async () => {
      const replies = past === "without a leader" ? [noLeader(1900)] : [];
      const first = await fakeNode(() => replies.shift() ?? success(past.startsWith("busy") ? 3000 : 0));
      const second = await fakeNode(() => noLeader());
      const session = sessionOf(first, second);
      await renew(session);
      first.reply = () => success(100);
      if (past === "busy, then fast") for (let i = 0; i < 60; i++) await renew(session);
      if (past === "busy, then idle") await delay(31_000);
      first.reply = (op, body) => (wait > 0 && op === "acquire" && !isLong(body) ? busy(0) : success(NEVER));
      second.reply = (_, body) => success(0, body);
      const frozen = now();
      await acquire(session, wait);
      assertBetween(now() - frozen, failover, failover + 28);
    });
  }
}

// At most 128 late tries stay open, apart from those of renewals and connected waiters.
// Motivation: a frozen node would use up the file descriptors.
virtual("the connections to a frozen node are bounded and closed", async () => {
  const node = await fakeNode(() => success(NEVER));
  const session = sessionOf(node);
  const call = {
    kind: "other",
    method: "GET",
    path: "/v1/get",
    fields: {},
    lane: session.lanes.calls,
    deadline: 10_000,
  };
  inBackground(times(200, () => session.send({ ...call, scope: new Scope() })));
  await delay(9000);
  assertBetween(node.open, 64, 64 + 128);
  await delay(12_000);
  assert.equal(node.open, 0);
});

// At most 192 waiters keep a connection.
// Motivation: a crowd would use up the file descriptors.
virtual("the connections of waiters are bounded, also if their node freezes", async () => {
  const node = await fakeNode((op, body) => (op === "acquire" ? busy(isLong(body) ? NEVER : 50) : success(0)));
  const session = sessionOf(node);
  inBackground(times(300, () => acquire(session, 60_000)));
  await delay(2000);
  const limit = 192 + 64 + 32 + 1; // connected waiters, first tries, polls and a probe
  assertBetween(node.open, 192, limit);
  node.reply = () => success(NEVER);
  await delay(8000);
  assertBetween(node.open, 192, limit + 128 + 192);
});

// Half of the waiters' connections are for the first waiter of each name.
// Motivation: one busy lock would take them all.
virtual("the waiters for one name use at most 128 connections", async () => {
  const node = await fakeNode((op, body) => (op === "acquire" ? busy(isLong(body) ? NEVER : 50) : success(0)));
  const session = sessionOf(node);
  const request = acquireRequest("a", { wait: 60_000, ttl: TTL }, "owner", 0);
  inBackground(times(1000, () => new Acquire(session, request, new Scope()).run()));
  await delay(15_000);
  assertBetween(node.connections, 96, 128);
});

virtual("renewals with a switch time of 2 s keep at most 512 connections to a frozen node", async () => {
  const node = await fakeNode(() => success(NEVER));
  const session = sessionOf(node);
  inBackground(
    times(200, () =>
      session.renew("a", 1n, { kind: "scheduled renewal", deadline: 30_000, scope: new Scope(), switchTime: 2000 }),
    ),
  );
  let peak = 0;
  for (; now() < 20_000; await delay(500)) peak = Math.max(peak, node.open);
  assert.equal(peak, 512);
});
