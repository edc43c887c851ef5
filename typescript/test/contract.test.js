// Tests the exact bounds of the lease contract in docs/internals/client-policy.md, in virtual time.
import assert from "node:assert/strict";
import {
  assertBetween,
  busy,
  disconnect,
  generated,
  isLong,
  noLeader,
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

/** Timers and leases are rounded to milliseconds. */
const ROUNDING = 8;
const MAX_RESPONSE_TIME = 9990;
const FOREVER = Number.POSITIVE_INFINITY;

const between = (min, max) => Math.floor(min + Math.random() * (max - min));
const oneOf = (...values) => values[between(0, values.length)];
const respondAfter = (time) => (_, body) => success(time, body);
const frozen = () => [NEVER];

function drawContract(ttl = oneOf(between(1000, 6000), between(6000, 18_000), between(18_000, 60_000))) {
  const windDown = oneOf(0, 0, between(0, ttl / 5));
  const budget = (2 * ttl) / 3 - windDown - (0.11 * ttl + 20) - ROUNDING;
  return { ttl, options: { ttl, windDown }, budget, switchTime: Math.min(Math.max(ttl / 15, 100), 2000) };
}

async function startCluster(size, streams = false) {
  const nodes = await Promise.all(times(size, () => fakeNode(respondAfter(0), { streams })));
  const setReply = (reply) => {
    for (const node of nodes) node.reply = reply;
  };
  const arrivals = (op) => nodes.flatMap((node) => node.times(op)).sort((a, b) => a - b);
  return { nodes, session: sessionOf(...nodes), setReply, arrivals };
}

/** Acquires a lock and renews it. `ended` resolves with the time at which the holder is notified. */
async function hold(session, options) {
  const scope = new Scope();
  const { renewal } = await startAcquire(session, options, scope);
  return { scope, renewal, ended: renewal.run(scope, () => {}).then(now) };
}

async function assertKept(locks, time) {
  await delay(time);
  const lost = locks.filter(({ renewal }) => renewal.lease.loss()).length;
  assert.equal(lost, 0, `${lost} of ${locks.length} locks were lost`);
}

/** Asserts that the lease ends when one that started at `sent` must, on a clock that is slewed by a tenth. */
async function assertLeaseFrom(lock, sent, { ttl, windDown }) {
  const end = sent + 0.89 * (ttl - windDown) - 20;
  assertBetween(await lock.ended, end - ROUNDING, end + 1);
  assert.equal(lock.renewal.lease.loss(), "lapsed");
}

generated("the first lease starts when the acquire is sent", 8, async () => {
  const { ttl, options } = drawContract();
  const { session, setReply } = await startCluster(oneOf(1, 3), oneOf(false, true));
  await startAcquire(session);
  await delay(100);
  const slow = between(50, Math.min(ttl / 4, MAX_RESPONSE_TIME));
  setReply((op, body) => success(op === "acquire" ? slow : NEVER, body));
  await assertLeaseFrom(await hold(session, options), 100, options);
});

generated("a renewed lease starts when the renewal is sent", 8, async () => {
  const { options, budget } = drawContract();
  const { session, setReply, arrivals } = await startCluster(oneOf(1, 3), oneOf(false, true));
  const lock = await hold(session, options);
  await delay(1);
  const delays = [between(50, Math.min(budget, MAX_RESPONSE_TIME))];
  setReply((_, body) => success(delays.shift() ?? NEVER, body));
  await lock.ended;
  await assertLeaseFrom(lock, arrivals("touch")[0], options);
  assert.match(lock.renewal.failure, /127.0.0.1:\d+: no response in time/);
});

/** Returns a reply that grants a wait at the time `at`, and passes renewals to `touch`. */
const grantAt = (at, touch) => (op, body) => {
  if (op !== "acquire") return op === "touch" ? touch(op, body) : success(0, body);
  return now() + waitOf(body) < at ? busy(waitOf(body)) : success(at - now(), body);
};

// A grant that takes more than a renewal interval is confirmed by a renewal.
// Motivation: its TTL may have started at any time since the first request.
generated("the lease after a wait starts when its confirmation is sent", 8, async () => {
  const { ttl, options, budget } = drawContract();
  const { session, setReply } = await startCluster(oneOf(1, 3));
  const [granted, slow] = [between(ttl / 2, 2 * ttl), between(50, Math.min(budget, MAX_RESPONSE_TIME))];
  const delays = [slow];
  setReply(grantAt(granted, (_, body) => success(delays.shift() ?? NEVER, body)));
  const lock = await hold(session, { ...options, wait: FOREVER });
  assert.equal(now(), granted + slow);
  await assertLeaseFrom(lock, granted, options);
});

generated("a slow confirmation does not shrink the next budget", 8, async () => {
  const { ttl, options, budget } = drawContract(between(1000, 17_000));
  const { session, setReply } = await startCluster(oneOf(1, 3));
  setReply(grantAt(ttl, respondAfter(budget)));
  await assertKept([await hold(session, { ...options, wait: FOREVER })], 2 * ttl);
});

for (const [protocol, streams] of Object.entries({ "HTTP/1.1": false, "a stream": true })) {
  generated(`a holder on ${protocol} keeps its lock if every response is just within the budget`, 10, async () => {
    const { ttl, options, budget } = drawContract();
    const { nodes, session, setReply } = await startCluster(oneOf(1, 3), streams);
    const lock = await hold(session, options);
    await delay(1);
    setReply(respondAfter(Math.min(budget, MAX_RESPONSE_TIME)));
    await assertKept([lock], 2 * ttl);
    assert.equal(nodes[0].requests.find(({ op }) => op === "touch").onStream, streams);
  });

  generated(`a holder on ${protocol} survives slow responses and then a failover within the budget`, 30, async () => {
    const { ttl, options, budget, switchTime } = drawContract();
    const { nodes, session, setReply, arrivals } = await startCluster(oneOf(1, 3, 5), streams);
    const locks = await Promise.all(times(oneOf(1, 1, 4), () => hold(session, options)));
    await delay(1);
    setReply(respondAfter(between(0, Math.min(budget, MAX_RESPONSE_TIME))));
    const period = (ttl - options.windDown) / 3;
    await delay(period);
    await delay(arrivals("touch")[0] + period - Math.min(ttl / 100, 100) - 1 - now()); // until the next renewal

    const failed = between(0, nodes.length / 2 + 0.5);
    const spare = budget - (failed + 1) * switchTime;
    const slow = between(0, Math.min(spare, MAX_RESPONSE_TIME));
    const elected = now() + spare - slow;
    // Closing a stream would also lose the response to the earlier renewal, whose budget is already spent.
    const failing = streams ? () => noLeader() : disconnect;
    const first = oneOf(0, between(0, nodes.length));
    for (const [i, node] of nodes.entries()) {
      const leaderless = oneOf(frozen, failing, () => noLeader(between(0, switchTime)));
      node.reply = (...request) => (now() < elected ? leaderless : respondAfter(slow))(...request);
      if ((i + first) % nodes.length < failed) node.reply = oneOf(frozen, frozen, failing);
    }
    await assertKept(locks, 1.5 * ttl);
  });

  // A late call makes the client ping its stream, and avoid it until the node responds.
  // Motivation: the stream's connection may hang while others work.
  generated(`a holder on ${protocol} leaves the hung connections to its only endpoint`, 8, async () => {
    const { ttl, options, budget, switchTime } = drawContract();
    const { nodes, session, setReply } = await startCluster(1, streams);
    const hung = new Set();
    setReply((_, body, connection) => hung.add(connection) && success(0, body));
    const [lock] = await Promise.all([hold(session, options), ...times(5, () => startAcquire(session))]);
    await delay(1);
    const slow = Math.min(budget - switchTime, MAX_RESPONSE_TIME);
    nodes[0].handshake = between(0, slow);
    setReply((_, body, connection) => success(hung.has(connection) ? NEVER : slow - nodes[0].handshake, body));
    await assertKept([lock], 1.5 * ttl);
  });

  for (const [fault, count, replies] of [
    ["a frozen node", 500, [frozen, respondAfter(10), respondAfter(10)]],
    ["responses just within the budget", streams ? 500 : 30, times(3, () => respondAfter(8300))],
  ]) {
    // Renewals use a stream that has a late call, as well as HTTP/1.1.
    // Motivation: if all nodes are slow, the HTTP connections cannot carry many renewals.
    virtual(`${count} locks on ${protocol} survive ${fault}`, async () => {
      const { nodes, session } = await startCluster(3, streams);
      const locks = [];
      while (locks.length < count) {
        locks.push(...(await Promise.all(times(count / 5, () => hold(session, { ttl: 15_000 })))));
        await delay(900);
      }
      for (const [i, node] of nodes.entries()) node.reply = replies[i];
      await assertKept(locks, 25_000);
      for (const { open } of nodes) assertBetween(open, 0, 400);
    });
  }

  generated(`nothing is renewed on ${protocol} after the holder has finished`, 5, async () => {
    const { ttl, options } = drawContract();
    const { nodes, session, setReply, arrivals } = await startCluster(3, streams);
    const lock = await hold(session, options);
    await delay(1);
    setReply(frozen);
    await delay(between(ttl / 2, ttl) + 0.5);
    lock.scope.cancel();
    const ended = await lock.ended;
    await delay(1);
    for (const { open } of nodes) assert.equal(open, 0);
    await delay(2 * ttl);
    assertBetween(arrivals("touch").at(-1), 0, ended);
  });
}

// A rejection does not end a renewal that has an open try.
// Motivation: a slow node may still accept it.
virtual("a rejection by one node does not abandon the renewal at another", async () => {
  const { nodes, session, setReply } = await startCluster(3);
  const lock = await hold(session, { ttl: 6000 });
  setReply(() => rejection(429, "LIMIT"));
  nodes[0].reply = respondAfter(3300);
  await assertKept([lock], 6000);
});

generated("nothing is renewed after an acquire has failed during its confirmation", 12, async () => {
  const { ttl, options } = drawContract(between(1000, 9000));
  const { session, setReply, arrivals } = await startCluster(oneOf(1, 3));
  const scope = new Scope();
  setReply(
    grantAt(
      ttl,
      oneOf(
        frozen,
        () => noLeader(),
        () => rejection(403, "DENIED"),
      ),
    ),
  );
  setTimeout(() => scope.cancel(), between(ttl + 1, 2 * ttl) + 0.5);
  await assert.rejects(startAcquire(session, { ...options, wait: between(ttl, 2 * ttl) }, scope));
  const failed = now();
  await delay(2 * ttl);
  assertBetween(arrivals("touch").at(-1), ttl, failed);
  assert.equal(arrivals("release").length, 1);
});

// A new waiter stays at a slow node only while that responds to other calls.
// Motivation: the waiter may already have a position.
generated("a waiter leaves a frozen node within 3 s, however slow earlier responses were", 30, async () => {
  const { nodes, session, setReply } = await startCluster(3);
  setReply(respondAfter(between(0, 7000)));
  await startAcquire(session);
  const [slow, freezes] = [between(0, 900), now() + oneOf(0, between(0, 2000), between(0, 25_000))];
  let lastResponse = now();
  setReply(respondAfter(0));
  nodes[0].reply = (op, body) => {
    const after = slow + waitOf(body);
    if (now() + after >= freezes) return [NEVER];
    lastResponse = Math.max(lastResponse, now() + after);
    return op === "acquire" ? busy(after) : success(after);
  };
  await startAcquire(session, { wait: FOREVER });
  assertBetween(now(), freezes, lastResponse + 3000);
});

for (const [fault, reply] of Object.entries({ dies: disconnect, "is full": () => rejection(429, "LIMIT") })) {
  // A waiter that a full node rejects repeats its request as a retry.
  // Motivation: nodes keep spare memory for retries, so the position survives.
  virtual(`a waiter repeats its attempt at another node at once if its node ${fault}`, async () => {
    const { nodes, session } = await startCluster(2);
    nodes[0].reply = (op, body, connection) => (isLong(body) ? reply(op, body, connection) : busy(50));
    await startAcquire(session, { wait: FOREVER });
    const [{ at, fields }] = nodes[1].requests;
    assert.deepEqual([at, fields.attempt, fields.retry], [50, nodes[0].requests[0].fields.attempt, true]);
  });
}

generated("a cluster whose responses take up to 10 s serves a waiter", 10, async () => {
  const { session, setReply } = await startCluster(oneOf(1, 3));
  const [slow, granted] = [oneOf(MAX_RESPONSE_TIME, between(2000, MAX_RESPONSE_TIME)), between(0, 60_000)];
  setReply((op, body) => {
    const [after, ...response] = grantAt(granted, respondAfter(0))(op, body);
    return [Math.max(after, 0) + slow, ...response];
  });
  await startAcquire(session, { wait: FOREVER });
  assertBetween(now(), granted, granted + 3 * slow); // a refusal on its way, the grant and its confirmation
});

virtual("a waiter closes its earlier wait once another node has confirmed its position", async () => {
  const { nodes, session, setReply } = await startCluster(2);
  setReply(grantAt(10_000));
  nodes[0].reply = () => (now() === 0 ? busy(50) : frozen());
  const acquire = startAcquire(session, { wait: FOREVER, ttl: 60_000 });
  await delay(3000);
  assert.equal(nodes[0].open, 0);
  await acquire;
});

const FIRST = "2026-03-01T10:00:00.123456789Z";
const SECOND = "2026-03-01T10:05:00Z";

/** Returns a reply with a grant that was created at this time. */
function createdAt(time, after = 0) {
  return (_, body) => {
    const [, status, grant] = success(after, body);
    return [after, status, { ...grant, createdAt: time }];
  };
}

for (const streams of [false, true]) {
  const protocol = streams ? "a stream" : "HTTP/1.1";

  virtual(`a holder on ${protocol} stops renewing once a renewal reaches another grant`, async () => {
    for (const other of [SECOND, "2026-03-01T10:00:00.124Z", "2026-03-01T10:00:00.122999999Z"]) {
      const { nodes, session, setReply } = await startCluster(1, streams);
      await startAcquire(session);
      await delay(100);
      setReply(createdAt(FIRST));
      const lock = await hold(session, { ttl: 3000 });
      setReply(createdAt(undefined));
      await delay(1500);
      setReply(createdAt(other));
      await delay(6000);
      assert.equal(lock.renewal.lease.loss(), "replaced");
      const renewals = nodes[0].requests.filter(({ op }) => op === "touch").map(({ onStream }) => onStream);
      assert.deepEqual(renewals, [streams, streams]);
    }
  });

  virtual(
    `a holder that acquired over HTTP/1.1 keeps its lock on ${protocol} if the time is equal or absent`,
    async () => {
      for (const [acquired, renewed] of [
        [FIRST, "2026-03-01T10:00:00.123Z"],
        ["2026-03-01T10:00:00.999999999Z", "2026-03-01T10:00:00.999999999Z"],
        ["2026-03-01T10:00:00.999Z", "2026-03-01T10:00:00.999999999Z"],
        ["2026-03-01T10:00:00.100999Z", "2026-03-01T10:00:00.1Z"],
        ["2026-03-01T10:00:00Z", "2026-03-01T10:00:00.000999999Z"],
        [FIRST, undefined],
        [undefined, FIRST],
        [null, FIRST],
        ["", FIRST],
        ["0001-01-01T00:00:00Z", FIRST],
        [FIRST, "1970-01-01T00:00:00Z"],
      ]) {
        const { nodes, session, setReply } = await startCluster(1, streams);
        setReply(createdAt(acquired));
        const lock = await hold(session, { ttl: 3000 });
        setReply(createdAt(renewed));
        await assertKept([lock], 4000);
        assert.equal(nodes[0].requests.findLast(({ op }) => op === "touch").onStream, streams);
        lock.scope.cancel();
      }
    },
  );
}

virtual("a late grant is acquired again if its confirmation reaches another grant", async () => {
  const { nodes, session, setReply } = await startCluster(1);
  setReply(createdAt(FIRST, 1500));
  const acquiring = startAcquire(session, { ttl: 3000 });
  await delay(1000);
  setReply(createdAt(SECOND));
  assert.deepEqual((await acquiring).hold.createdAt, new Date(SECOND));
  const releasesByToken = nodes[0].requests.filter(({ op, fields }) => op === "release" && fields.token);
  assert.deepEqual(releasesByToken, []);
});
