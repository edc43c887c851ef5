// Tests the signs of life of a long wait, in virtual time: heartbeats, and the probes that replace them.
import assert from "node:assert/strict";
import {
  assertBetween,
  busy,
  generated,
  isLong,
  sessionOf,
  startAcquire,
  success,
  times,
  virtual,
  waitOf,
} from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const { Probes } = await import("../dist/esm/worker/probes.js");

const FOREVER = Number.POSITIVE_INFINITY;
const MAX_SILENCE = 2900;
const line = (value) => `${JSON.stringify(value)}\n`;

/** A cluster in which every lock is busy. Like a real node, one that loses a wait to its repeat does not report that. */
class Cluster {
  /** The acquires that have reached the leader. */
  acquires = [];
  probes = 0;

  /**
   * Returns a node. A `stripped` one gets no request for heartbeats, and a `buffered` one sends them with the result.
   * A test may set `frozen`, `leader`, and the `delay` of everything that the node sends.
   */
  node(options = {}) {
    return { leader: true, delay: 0, ...options };
  }

  /** Starts an endpoint that assigns its connections to these nodes in turn, or with `perRequest` its requests. */
  async endpoint(nodes, { perRequest = false } = {}) {
    const assigned = new Map();
    const endpoint = await fakeNode((op, fields, connection, response) => {
      if (perRequest || !assigned.has(connection)) assigned.set(connection, endpoint.choose(op, fields));
      const node = assigned.get(connection);
      if (node.frozen) return [NEVER];
      response.setHeader("sema-leader", node.leader ? "self" : "none");
      if (op === "acquire") this.#wait(node, fields, response);
      else if (op === "get") this.probes++;
      return op === "acquire" ? [NEVER] : success(node.delay, fields);
    });
    let turn = 0;
    endpoint.choose = () => nodes[turn++ % nodes.length];
    return endpoint;
  }

  #wait(node, fields, response) {
    const send = (write) => node.frozen || setTimeout(write, node.delay);
    let heartbeats = 0;
    let timer;
    const beat = () => {
      const text = line({ leader: node.leader });
      if (heartbeats++ === 0) response.setHeader("content-type", "application/x-ndjson");
      if (!node.buffered) send(() => response.write(text));
      timer = setTimeout(beat, 1000);
    };
    if (response.req.headers["sema-heartbeat"] === "1" && !node.stripped) timer = setTimeout(beat, 250);

    const finish = ([, status, body]) => {
      clearTimeout(timer);
      const held = node.buffered ? line({ leader: true }).repeat(heartbeats) : "";
      if (heartbeats > 0) send(() => response.end(held + line({ status, body })));
      else send(() => response.writeHead(status).end(JSON.stringify(body)));
    };
    setTimeout(() => finish(busy()), waitOf(fields));
    const connection = response.socket;
    this.acquires.push({ at: now(), node, connection, retry: fields.retry === true, isLong: isLong(fields) });
  }

  /** The repeated acquires, without their connections: to print those, a failed assertion would use up the memory. */
  get repeats() {
    return this.acquires.filter(({ retry }) => retry).map(({ at, node }) => ({ at, node }));
  }
}

function startWaiter(...endpoints) {
  startAcquire(sessionOf(...endpoints), { wait: FOREVER }).catch(() => {});
}

/** Starts a waiter behind a load balancer with three nodes. */
async function behindBalancer(options = [{}, {}, {}], balancing = {}) {
  const cluster = new Cluster();
  const nodes = options.map((each) => cluster.node(each));
  const balancer = await cluster.endpoint(nodes, balancing);
  startWaiter(balancer);
  return { cluster, nodes, balancer };
}

virtual("a waiter with heartbeats sends no probes and repeats nothing", async () => {
  const { cluster } = await behindBalancer();
  await delay(50_000);
  assert.deepEqual([cluster.probes, cluster.repeats.length, cluster.acquires.length], [0, 0, 4]);
});

// A long wait requests heartbeats.
// Motivation: behind a load balancer, a probe reaches another node than the wait.
generated("a waiter behind a load balancer leaves its frozen node within 3 s", 6, async () => {
  const { cluster } = await behindBalancer(undefined, { perRequest: Math.random() < 0.5 });
  await delay(400 + Math.random() * 19_000);
  const frozenAt = now();
  cluster.acquires.at(-1).node.frozen = true;
  await delay(MAX_SILENCE + 2);
  assert.ok(cluster.repeats[0].at > frozenAt);
});

// An endpoint that has delivered heartbeats must keep doing so.
// Motivation: a wait can be sent to a node that is already frozen.
virtual("a wait that reaches a frozen node is repeated within 2 s, although probes would succeed", async () => {
  const { cluster, nodes, balancer } = await behindBalancer(undefined, { perRequest: true });
  await delay(1000);
  nodes[2].frozen = true;
  balancer.choose = (_, fields) => nodes[isLong(fields) ? 2 : 0];
  await delay(25_200);
  // The first long wait ends at 20,050 ms, and each repeat takes 100 ms.
  const repeats = cluster.repeats.map(({ at }) => at);
  assert.deepEqual(repeats, [21_950, 23_950]);
});

virtual("the repeat of a wait uses none of the idle connections, which may lead to the frozen node", async () => {
  const cluster = new Cluster();
  const [first, second] = times(2, () => cluster.node());
  const balancer = await cluster.endpoint([first]);
  const session = sessionOf(balancer);
  await Promise.all(times(5, () => session.release("a", 1n, 1000)));
  startAcquire(session, { wait: FOREVER }).catch(() => {});
  await delay(1000);
  first.frozen = true;
  balancer.choose = () => second;
  await delay(MAX_SILENCE);
  assert.equal(cluster.repeats[0].node, second);
});

// A wait stays at a node without a leader for 1.9 s.
// Motivation: during an election, no node has a leader.
virtual("a waiter leaves a node whose heartbeat reports no leader, but not within 1.9 s", async () => {
  const { cluster, nodes } = await behindBalancer();
  await delay(100); // the long wait has begun
  nodes[0].leader = false;
  await delay(5000);
  nodes[1].leader = false;
  await delay(1000);
  const repeats = cluster.repeats.map(({ at }) => at);
  assert.deepEqual(repeats, [50 + 1900, 2050 + 3250]);
});

for (const [signs, stripped] of Object.entries({ heartbeats: false, probes: true })) {
  // A sign of life counts from when it was sent.
  // Motivation: a delay would hide that the node has frozen.
  virtual(`slow ${signs} do not hide that a node has frozen`, async () => {
    const cluster = new Cluster();
    const [slow, other] = times(2, () => cluster.node({ stripped }));
    startWaiter(await cluster.endpoint([slow]), await cluster.endpoint([other]));
    for (const time of [800, 1800, 3400]) {
      await delay(3000);
      assert.deepEqual(cluster.repeats, []);
      slow.delay = time;
    }
    await delay(4500);
    slow.frozen = true;
    await delay(MAX_SILENCE);
    assert.equal(cluster.repeats[0]?.node, other);
  });

  virtual(`a waiter settles at its only node if the ${signs} take 2.5 s`, async () => {
    const { cluster, nodes } = await behindBalancer([{ stripped }]);
    await delay(1000);
    nodes[0].delay = 2500;
    await delay(15_000);
    const before = cluster.acquires.length;
    await delay(60_000);
    assertBetween(cluster.acquires.length - before, 2, 15);
  });
}

// A sign of life counts from its arrival at an endpoint that a waiter left in the last 20 s.
// Motivation: if all nodes are slow, a waiter would never settle.
virtual("a waiter settles if all nodes take 3 s", async () => {
  const cluster = new Cluster();
  startWaiter(...(await Promise.all(times(3, () => cluster.endpoint([cluster.node({ delay: 3000 })])))));
  await delay(120_000);
  assertBetween(cluster.acquires.length, 2, 40); // a waiter that never settles sends 72
  assert.ok(cluster.acquires.some(({ at }, i) => at - cluster.acquires[i - 1]?.at >= 20_000));
});

for (const [setup, options] of Object.entries({
  "a proxy that strips headers": { stripped: true },
  "a buffering proxy": { buffered: true },
})) {
  // A wait without heartbeats relies on probes.
  // Motivation: some proxies remove the request for heartbeats, and others buffer them.
  virtual(`a waiter behind ${setup} relies on probes, and repeats nothing`, async () => {
    const { cluster, nodes } = await behindBalancer([options]);
    await delay(70_000);
    assert.deepEqual([cluster.probes, cluster.repeats.length], [70, 0]);
    nodes[0].leader = false;
    await delay(1000);
    assert.equal(cluster.repeats.length, 1);
  });

  // After two waits in a row without a first heartbeat, a waiter expects none for a minute.
  // Motivation: the client closes such a wait long before its result, and would repeat it every 2 s.
  virtual(`a waiter repeats two waits when its endpoint changes to ${setup}`, async () => {
    const { cluster, nodes } = await behindBalancer([{}]);
    await delay(20_000);
    Object.assign(nodes[0], options);
    await delay(100_000);
    assert.equal(cluster.repeats.length, 2);
  });
}

// Only a heartbeat that arrives ahead of the result shows that an endpoint delivers heartbeats.
// Motivation: a buffering proxy delivers both together.
virtual("heartbeats that arrive with their result do not make a waiter expect more", async () => {
  const cluster = new Cluster();
  const session = sessionOf(await cluster.endpoint([cluster.node({ buffered: true })]));
  for (const wait of [800, 5000]) await assert.rejects(startAcquire(session, { wait }), { name: "LockHeldError" });
  assert.deepEqual(cluster.repeats, []);
});

virtual("waiters behind a load balancer with mixed paths rarely repeat a wait", async () => {
  const cluster = new Cluster();
  const nodes = [cluster.node(), cluster.node({ stripped: true }), cluster.node({ stripped: true })];
  const balancer = await cluster.endpoint(nodes, { perRequest: true });
  balancer.choose = () => nodes[Math.floor(Math.random() * nodes.length)];
  const session = sessionOf(balancer);
  for (let i = 0; i < 10; i++) {
    startAcquire(session, { wait: FOREVER }).catch(() => {});
    await delay(2000);
  }
  await delay(160_000);
  // Each repeat adds two requests to the one in 20 s. Ten waiters may cause 2.5 replicated commands per second.
  assertBetween(cluster.acquires.length / 180, 0.5, 1.5);
});

// A late result without heartbeats keeps a waiter from expecting them for a minute.
// Motivation: each wait behind such a proxy would be repeated.
virtual("a late result without heartbeats keeps a waiter from expecting them", async () => {
  const { cluster, nodes } = await behindBalancer([{ stripped: true }]);
  await delay(19_000);
  for (const stripped of [false, true]) {
    nodes[0].stripped = stripped;
    await delay(20_000);
  }
  assert.deepEqual(cluster.repeats, []);
});

virtual("a waiter expects heartbeats again a minute after the last wait without them", async () => {
  const { cluster, nodes, balancer } = await behindBalancer([{ stripped: true }, { frozen: true }], {
    perRequest: true,
  });
  balancer.choose = () => nodes[0];
  await delay(10_000);
  nodes[0].stripped = false;
  await delay(80_000);
  balancer.choose = (_, fields) => nodes[isLong(fields) ? 1 : 0];
  await delay(12_500);
  assert.equal(cluster.repeats.length, 1);
});

// Probes count in the order in which they were sent.
// Motivation: if one connection hangs, that of the wait may hang too.
virtual("a probe that hangs counts against the node, although later probes succeed", async () => {
  const { cluster, nodes, balancer } = await behindBalancer([{ stripped: true }], { perRequest: true });
  await delay(5000);
  const hung = [cluster.node({ frozen: true })];
  balancer.choose = () => hung.pop() ?? nodes[0];
  await delay(MAX_SILENCE);
  assert.equal(cluster.repeats.length, 1);
});

// A probe that hangs delays later ones only until it is 2.9 s old.
// Motivation: the repeated wait needs their signs of life.
virtual("a probe counts once the earlier one, which hangs, is 2.9 s old", async () => {
  const findings = [new Promise(() => {})];
  const probes = new Probes(async () => findings.pop() ?? "works");
  probes.add({ lockName: "a" });
  await delay(500 + MAX_SILENCE - 1);
  assert.equal(probes.lastSent, Number.NEGATIVE_INFINITY);
  await delay(2);
  assert.equal(probes.lastSent, 2500);
});

/** Checks the request rate of a waiter whose trusted endpoints become slow to connect to. */
async function assertSettlesWithSlowConnections(size, keepAlive) {
  const cluster = new Cluster();
  const endpoints = await Promise.all(times(size, () => cluster.endpoint([cluster.node()])));
  const session = sessionOf(...endpoints);
  startAcquire(session, { wait: FOREVER }).catch(() => {});
  await delay(1000);
  for (const node of session.nodes.all()) node.heartbeats.gain();
  for (const endpoint of endpoints) {
    const { reply } = endpoint;
    endpoint.handshake = 2200;
    endpoint.reply = (op, fields, connection, response) => {
      response.shouldKeepAlive = keepAlive;
      return reply(op, fields, connection, response);
    };
  }
  cluster.acquires.at(-1).connection.destroy();
  await delay(30_000);
  const before = cluster.acquires.length;
  await delay(100_000);
  assertBetween((cluster.acquires.length - before) / 100, 0.03, 0.25);
}

// At an endpoint that a waiter has recently left, a connection may take up to 8 s, even if heartbeats are expected.
// Motivation: if every wait needs a slow handshake, a waiter would never settle.
virtual("a waiter settles if new connections take 2.2 s", async () => {
  await assertSettlesWithSlowConnections(1, false);
});

virtual("a waiter with three endpoints settles if new connections take 2.2 s", async () => {
  await assertSettlesWithSlowConnections(3, false);
});

virtual("a waiter settles on a connection that took 2.2 s and stays open", async () => {
  await assertSettlesWithSlowConnections(1, true);
});

/** Starts a node that responds to each long wait with the next of these lists of chunks, and then with a grant. */
function nodeWithBodies(...bodies) {
  return fakeNode((op, fields, _, response) => {
    if (op === "acquire" && !isLong(fields) && !fields.retry) return busy(0);
    const chunks = isLong(fields) && bodies.shift()?.(fields);
    if (!chunks) return success(0, fields);
    response.setHeader("content-type", "application/x-ndjson; charset=utf-8");
    for (const [i, chunk] of chunks.entries()) setTimeout(() => response.write(chunk), 300 + i);
    setTimeout(() => response.end(), 1000);
    return [NEVER];
  });
}

const grantLine = ({ name }) => line({ status: 200, body: { status: "ACQUIRED", name, token: "9", timeout: "1s" } });

virtual("the result after heartbeats may arrive in pieces, and follow unknown lines", async () => {
  const node = await nodeWithBodies((fields) => [...`{"leader":true,"more":1}\n{"later":1}\n${grantLine(fields)}`]);
  const { hold } = await startAcquire(sessionOf(node), { wait: FOREVER });
  assert.deepEqual([hold.token, hold.ttl], [9n, 1000]);
});

for (const [fault, last] of Object.entries({
  "is missing": () => "",
  "is incomplete": (fields) => grantLine(fields).trim(),
  "has no body": () => line({ status: 200 }),
  "is an error": () => line({ status: 503, body: { error: { code: "NOT_LEADER", message: "" } } }),
})) {
  virtual(`a wait is repeated if the result after its heartbeats ${fault}`, async () => {
    const node = await nodeWithBodies((fields) => [line({ leader: true }), last(fields)]);
    const { hold } = await startAcquire(sessionOf(node), { wait: FOREVER });
    assert.deepEqual([hold.token, node.requests.at(-1).fields.retry], [1n, true]);
  });
}

virtual("the copy of a grant after heartbeats is not taken for a new one", async () => {
  let copy;
  const body = (fields) => {
    copy ??= [line({ leader: true }), grantLine(fields)];
    return copy;
  };
  const session = sessionOf(await nodeWithBodies(body, body));
  const acquire = () => startAcquire(session, { wait: FOREVER }, undefined, "same");
  assert.deepEqual([(await acquire()).hold.token, (await acquire()).hold.token], [9n, 1n]);
});
