// Tests, in virtual time, that new calls leave a faulty node behind a TCP load balancer that keeps open connections.
import assert from "node:assert/strict";
import { Socket } from "node:net";
import {
  assertBetween,
  disconnect,
  noLeader,
  rejection,
  Scope,
  sessionOf,
  startAcquire,
  success,
  times,
  virtual,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const ROUND_TRIP = 10;
const SWITCH_TIME = 2000;
const REDIAL_INTERVAL = 5000;

const withoutLeader = (patience) => (op) => noLeader(op === "ping" ? 0 : patience);
const FAULTS = {
  "waits for a leader": withoutLeader(3000),
  "rejects calls at once": withoutLeader(ROUND_TRIP),
  "still reports its former leader": (_op, _fields, _connection, response) => {
    response?.setHeader("sema-leader", "other");
    return noLeader(ROUND_TRIP);
  },
  "is frozen": () => [NEVER],
  "is killed": disconnect,
};

/**
 * Starts a balancer, and a session with a connection for each task. After `fail(fault, until)`, the connections that
 * were opened before that time have the fault.
 */
async function startBalancer(streams, tasks = 1) {
  const opened = new Map();
  let failure;
  const balancer = {
    opened,
    faultyAcquires: 0,
    streams: () => [...opened.keys()].filter((connection) => !(connection instanceof Socket)).length,
    fail(fault, until = now()) {
      failure = { fault, until };
    },
  };
  const reply = (op, fields, connection, response) => {
    if (!opened.has(connection)) opened.set(connection, now());
    const isFaulty = failure && opened.get(connection) < failure.until;
    response?.setHeader("sema-leader", isFaulty ? "none" : "self");
    if (!isFaulty) return op === "release" ? rejection(409, "NOT_HELD") : success(ROUND_TRIP, fields);
    if (op === "acquire") balancer.faultyAcquires++;
    return failure.fault(op, fields, connection, response);
  };
  const node = await fakeNode(reply, { streams });
  const session = sessionOf(node);
  const acquireAll = () => Promise.all(times(tasks, () => startAcquire(session)));
  await acquireAll();
  await delay(1000);
  return { balancer, node, session, acquireAll };
}

for (const streams of [true, false]) {
  const transport = streams ? "a stream" : "HTTP/1.1";

  for (const [state, fault] of Object.entries(FAULTS)) {
    for (const tasks of [1, 10]) {
      virtual(`acquires on ${transport} leave a node that ${state}, ${tasks} at a time`, async () => {
        const { balancer, node, acquireAll } = await startBalancer(streams, tasks);
        balancer.fail(fault);
        const began = now();
        await acquireAll();
        assertBetween(now() - began, 0, SWITCH_TIME + 2 * ROUND_TRIP);

        balancer.faultyAcquires = 0;
        for (let i = 0; i < 10; i++) await acquireAll();
        assert.equal(balancer.faultyAcquires, 0);
        assert.equal(node.requests.at(-1).onStream, streams);
      });
    }
  }

  virtual(`acquires on ${transport} do not return to a node through connections that were idle`, async () => {
    const { balancer, session } = await startBalancer(streams, 10);
    balancer.fail(FAULTS["rejects calls at once"]);
    await startAcquire(session);
    balancer.faultyAcquires = 0;
    await Promise.all(times(10, () => startAcquire(session, { also: ["needs HTTP"] })));
    assert.equal(balancer.faultyAcquires, 0);
  });

  virtual(`acquires on ${transport} leave a node although each is canceled before it is late`, async () => {
    const { balancer, session, acquireAll } = await startBalancer(streams);
    balancer.fail(FAULTS["waits for a leader"]);
    const scope = new Scope();
    setTimeout(() => scope.cancel(), SWITCH_TIME / 4);
    await assert.rejects(startAcquire(session, {}, scope), /canceled/);
    await delay(SWITCH_TIME);
    await acquireAll();
    assert.equal(balancer.faultyAcquires, 1);
  });

  virtual(`acquires on ${transport} replace few connections until a slow health check removes the node`, async () => {
    const { balancer, session, acquireAll } = await startBalancer(streams, 10);
    const before = balancer.opened.size;
    const removed = now() + 2.5 * REDIAL_INTERVAL;
    balancer.fail(FAULTS["rejects calls at once"], removed);
    const acquired = Promise.all(times(10, () => startAcquire(session, { wait: 60_000 })));
    await delay(removed - now() - 1);
    assertBetween(balancer.opened.size - before, 4, 6);
    assert.equal(balancer.streams(), Number(streams));

    await acquired;
    assertBetween(now() - removed, 0, REDIAL_INTERVAL + SWITCH_TIME);
    balancer.faultyAcquires = 0;
    await acquireAll();
    assert.equal(balancer.faultyAcquires, 0);
  });
}

virtual("a node that rejects every other call causes few new connections", async () => {
  const { balancer, node, acquireAll } = await startBalancer(false);
  node.reply = (_, fields) => (node.requests.length % 2 === 0 ? noLeader(ROUND_TRIP) : success(2 * ROUND_TRIP, fields));
  for (let i = 0; i < 30; i++) await Promise.all([acquireAll(), acquireAll()]);
  assertBetween(node.connections - balancer.opened.size, 1, 12);
});

virtual("a stream stays through an election, although its node serves stale reads", async () => {
  const { balancer, session, acquireAll } = await startBalancer(true);
  const elected = now() + 1.5 * SWITCH_TIME;
  const untilElected = (op) => (op === "acquire" ? Math.max(elected - now(), ROUND_TRIP) : 0);
  balancer.fail((op, fields, _, overHttp) => success(untilElected(op) + (overHttp ? 1 : 0), fields), NEVER);
  const acquired = acquireAll();
  await delay(SWITCH_TIME + 1);
  await session.prober.ping(session.nodes.first());
  await acquired;
  for (let i = 0; i < 10; i++) await startAcquire(session, { also: ["needs HTTP"] });
  assert.equal(balancer.streams(), 1);
});

virtual("a stream with one late call stays if it serves others", async () => {
  const { balancer, acquireAll } = await startBalancer(true);
  const delays = [NEVER];
  balancer.fail((_, fields) => success(delays.shift() ?? ROUND_TRIP, fields));
  await Promise.all([acquireAll(), acquireAll()]);
  for (let i = 0; i < 10; i++) await acquireAll();
  assert.equal(balancer.streams(), 1);
});

virtual("a replaced stream and a busy connection still deliver their results", async () => {
  const { balancer, node, session, acquireAll } = await startBalancer(true, 2);
  balancer.fail((_, fields) => (fields.name === "slow" ? success(SWITCH_TIME / 2, fields) : noLeader(ROUND_TRIP)));
  const slow = [{}, { also: ["needs HTTP"] }].map((options) => startAcquire(session, options, new Scope(), "slow"));
  for (let i = 0; i < 10; i++) await acquireAll();
  assert.equal(balancer.streams(), 2);
  await Promise.all(slow);
  assert.equal(node.requests.filter(({ fields }) => fields.name === "slow").length, 2);
});
