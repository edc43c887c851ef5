// Tests, in virtual time, how an acquire joins the queue, confirms a late grant and cleans up.
import assert from "node:assert/strict";
import {
  assertBetween,
  busy,
  rejection,
  Scope,
  sessionOf,
  startAcquire,
  success,
  times,
  virtual,
  waitOf,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const { acquireRequest } = await import("../dist/esm/arguments.js");
const { Acquire } = await import("../dist/esm/worker/acquire.js");

const ROUND_TRIP = 20;
const MAX_CONNECTED = 192;

function acquire(session, name, options) {
  return new Acquire(session, acquireRequest(name, options, "owner", 60_000), new Scope()).run();
}

/** Starts a node at which every lock except "free" is held. */
function busyNode(responseTime = () => ROUND_TRIP) {
  return fakeNode((op, body) => {
    if (op !== "acquire" || body.name === "free") return success(ROUND_TRIP, body);
    return busy(responseTime(body) + waitOf(body));
  });
}

const acquiresOf = (node, name) => node.requests.filter(({ op, fields }) => op === "acquire" && fields.name === name);

/** Starts waiters that take all the connections which waiters may keep. */
function occupyConnections(session) {
  void Promise.allSettled(times(MAX_CONNECTED, (_, i) => acquire(session, `crowd ${i}`, {})));
}

// Consecutive shared waiters join together.
// Motivation: readers are granted together, and would otherwise need a round trip each.
// A waiter's first request is short.
// Motivation: only a response confirms the position, and lets the next waiter join.
virtual("shared waiters join together, and an exclusive one joins after them", async () => {
  const node = await busyNode();
  const session = sessionOf(node);
  const options = [...times(5, () => ({ shared: true })), {}, { shared: true }];
  void Promise.allSettled(options.map((each, i) => acquire(session, "a", { ...each, owner: String(i) })));
  await delay(400);
  const joined = options.map((_, i) => acquiresOf(node, "a").find(({ fields }) => fields.owner === String(i)).at);
  assert.deepEqual(joined, [0, 0, 0, 0, 0, 70, 140]);
});

// A waiter without a connection polls.
// Motivation: it must keep its queue position.
virtual("a waiter without a connection keeps its position by polling", async () => {
  const node = await busyNode();
  const session = sessionOf(node);
  occupyConnections(session);
  void Promise.allSettled([acquire(session, "a", {})]);
  await delay(4000);
  const polls = acquiresOf(node, "a").filter(({ fields }) => fields.wait);
  assert.equal(new Set(polls.map(({ fields }) => `${fields.attempt} ${fields.wait}`)).size, 1);
  assert.equal(polls.length, 5);
  for (let i = 1; i < polls.length; i++) assertBetween(polls[i].at - polls[i - 1].at, 900, 1000);
});

// A waiter without a connection first tries without waiting.
// Motivation: a free lock would wait behind the polls of other names.
virtual("a free lock does not wait for the polls of other names", async () => {
  const node = await busyNode();
  const session = sessionOf(node);
  occupyConnections(session);
  void Promise.allSettled(times(100, (_, i) => acquire(session, `polling ${i}`, {})));
  await delay(3 * ROUND_TRIP);
  const began = now();
  await acquire(session, "free", {});
  assert.equal(now() - began, ROUND_TRIP);
});

// Waiters whose time ends in the local queue share a refusal.
// Motivation: a crowd with one deadline would send a request each.
virtual("waiters whose time ends in the local queue share one refusal", async () => {
  // The first waiter never gets its position, so the others cannot join.
  const node = await busyNode((body) => (body.wait ? NEVER : ROUND_TRIP));
  const session = sessionOf(node);
  void Promise.allSettled([acquire(session, "a", {})]);
  const errors = await Promise.all(times(100, () => acquire(session, "a", { wait: 1000 }).catch(({ name }) => name)));
  assert.deepEqual(new Set(errors), new Set(["LockHeldError"]));
  assert.equal(acquiresOf(node, "a").filter(({ fields }) => !fields.wait).length, 1);
});

// If the renewal that confirms a grant is slow, it is repeated, at most twice.
// Motivation: the holder would start with almost no lease.
virtual("a confirmation is repeated if its response leaves too little of the lease", async () => {
  const ttl = 3000;
  const slowUntil = ttl / 2 + 0.7 * ttl;
  const node = await fakeNode((op, body) => success(op === "acquire" ? ttl / 2 : Math.max(0, slowUntil - now()), body));
  const { renewal } = await startAcquire(sessionOf(node), { ttl });
  assert.equal(now(), slowUntil);
  assertBetween(renewal.lease.deadline - now(), 0.88 * ttl, ttl);
});

// An acquire fails after three expired grants.
// Motivation: with a TTL below the response time, it would repeat forever.
virtual("an acquire fails after three grants that expire before their confirmation", async () => {
  const node = await fakeNode((op, body) => (op === "acquire" ? success(500, body) : rejection(409, "NOT_HELD")));
  const expected = { name: "UnavailableError", message: /use a longer TTL/ };
  await assert.rejects(startAcquire(sessionOf(node), { ttl: 300 }), expected);
  assert.equal(node.times("acquire").length, 3);
});

// A caller waits for a release for only 5 s.
// Motivation: an outage must not block work that has finished.
virtual("a caller waits 5 s for a release, which then continues", async () => {
  const node = await fakeNode((_, body) => success(now() < 8000 ? NEVER : 0, body));
  assert.equal(await sessionOf(node).release("a", 1n, 30_000), true);
  assert.equal(now(), 5000);
  await delay(20_000);
  assert.equal(node.times("release").filter((at) => at >= 8000).length, 1);
});

// A caller waits for an undo for only 1 s.
// Motivation: an outage must not delay a cancellation.
virtual("a caller waits 1 s for an undo, which then continues", async () => {
  const node = await fakeNode((_, body) => success(now() < 8000 ? NEVER : 0, body));
  const scope = new Scope();
  setTimeout(() => scope.cancel(), 100);
  await assert.rejects(startAcquire(sessionOf(node), {}, scope), /canceled/);
  assert.equal(now(), 1100);
  await delay(20_000);
  assert.equal(node.times("release").filter((at) => at >= 8000).length, 1);
});
