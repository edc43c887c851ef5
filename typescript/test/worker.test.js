// Tests free permits, dead connections and suspensions in virtual time.
import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { test } from "node:test";
import { delay, fakeNode, inVirtualTime, NEVER, now } from "./virtual.js";

let suspended = 0;
os.uptime = () => (now() + suspended) / 1000;
syncBuiltinESMExports();

// These modules must load after the clocks have been replaced.
const { leaseTime } = await import("../dist/esm/clock.js");
const { Acquire } = await import("../dist/esm/worker/acquire.js");
const { Renewal } = await import("../dist/esm/worker/renewal.js");
const { Session } = await import("../dist/esm/worker/session.js");
const { Scope } = await import("../dist/esm/worker/sync.js");

const TTL = 3_600_000;
const ROUND_TRIP = 20;
let serial = 0;

const grant = ({ name, also }) => [ROUND_TRIP, 200, { status: "ACQUIRED", name, also, token: "1", serial: ++serial }];
const busy = ({ wait = "0" }) => [ROUND_TRIP + Number.parseInt(wait, 10), 409, { status: "OWNED_BY_SOMEONE_ELSE" }];
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const sessionOf = ({ endpoint }) => new Session({ endpoints: [endpoint] });
const virtual = (name, body, options = {}) => test(name, options, inVirtualTime(body));

function acquire(session, fields, wait = 60_000) {
  return new Acquire(session, { fields: { name: "a", ...fields }, wait, ttl: TTL, lifetime: TTL }, new Scope()).run();
}

// This test is the first, because the clocks restart for each test and the client remembers its last readings.
//
// The clocks are compared every second.
// Motivation: timers stop while the machine is suspended, and leases do not.
virtual(
  "a suspension ends a renewal long before its timer",
  async () => {
    const session = sessionOf(await fakeNode((_, body) => grant(body)));
    const running = (await acquire(session, {})).renewal.run(new Scope(), () => {});
    await delay(5500);
    suspended += TTL;
    await running;
    assert.ok(now() < 7000, `${now()} ms`);
  },
  { skip: process.platform !== "linux" },
);

for (const fields of [
  { permits: 200 },
  { permits: 400, weight: 2 },
  { permits: 200, also: [{ name: "b", shared: true }] },
]) {
  virtual(`200 requests for the free permits of ${JSON.stringify(fields)} take a few round trips`, async () => {
    const session = sessionOf(await fakeNode((_, body) => grant(body)));
    await Promise.all(times(200, () => acquire(session, fields, 1000)));
    assert.ok(now() <= 5 * ROUND_TRIP, `${now()} ms`);
  });
}

// Local waiters that fit into the permit limit try concurrently.
// Motivation: each free permit would cost a round trip.
virtual("only as many waiters try as fit into the permit limit", async () => {
  const node = await fakeNode(() => [NEVER]);
  const session = sessionOf(node);
  void Promise.allSettled(times(50, () => acquire(session, { permits: 10, weight: 3 })));
  void Promise.allSettled(times(50, () => acquire(session, { name: "exclusive" })));
  await delay(500);
  assert.equal(node.times("acquire").length, 3 + 1);
});

// A refusal stops the concurrent tries of local waiters.
// Motivation: tries at a full semaphore are wasted, and can overtake.
virtual("waiters that are refused join the queue in order, and try at most once before", async () => {
  const [joined, tried] = [new Set(), []];
  const node = await fakeNode((op, body) => {
    if (op !== "acquire") return [0, 200, { holders: [] }];
    if (body.wait) joined.add(body.owner);
    else tried.push(body.owner);
    // Later tries are refused first.
    return body.wait ? busy(body) : [100 - Number(body.owner), ...busy(body).slice(1)];
  });
  const session = sessionOf(node);
  void Promise.allSettled(times(30, (i) => acquire(session, { permits: 20, owner: String(i) })));
  await delay(5000);
  assert.deepEqual([...joined], times(30, String));
  assert.equal(tried.length, 19);
});

// Each grant without a wait allows two more concurrent tries.
// Motivation: a backlog would drain one by one after the permits are free again.
virtual("a backlog is no longer admitted one by one once permits are free again", async () => {
  const node = await fakeNode((op, body) => (op === "acquire" && now() < 50 ? busy(body) : grant(body)));
  const session = sessionOf(node);
  await Promise.all(times(200, () => acquire(session, { permits: 200 })));
  assert.ok(now() < 20 * ROUND_TRIP, `${now()} ms`);
});

// A late try closes the idle connections to its node.
// Motivation: behind a load balancer, they may all hang while new ones work.
virtual("a timeout discards the idle connections to its node", async () => {
  const dead = new Set();
  const node = await fakeNode((op, body, socket) => {
    if (op === "acquire") dead.add(socket);
    return op === "touch" && dead.has(socket) ? [NEVER] : grant(body);
  });
  const session = sessionOf(node);
  await Promise.all(times(40, (i) => acquire(session, { name: String(i) })));
  await session.renew("a", 1n, { deadline: now() + 10_000, scope: new Scope() });
  assert.equal(dead.size, 40);
  assert.equal(node.times("touch").length, 2);
});

// Renewals start up to 100 ms early.
// Motivation: many locks can then share a message.
virtual("renewals that are due at about the same time start together", async () => {
  const node = await fakeNode((_, body) => grant(body));
  const [session, scopes] = [sessionOf(node), times(100, () => new Scope())];
  const since = leaseTime();
  const { hold } = await acquire(session, {});
  const runs = scopes.map((scope, i) => new Renewal(session, hold, since + i, 30_000).run(scope, () => {}));
  await delay(10_200);
  const first = node.times("touch").filter((at, i, all) => i === 0 || at - all[i - 1] > 0);
  for (const scope of scopes) scope.cancel();
  await Promise.all([...runs, delay(2000)]);
  assert.equal(node.times("touch").length, 100);
  assert.ok(first.length <= 6, `${first.length} different times`); // each batch has two rounds, for lack of connections
});
