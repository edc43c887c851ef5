// Tests a node that rejects an access token that other nodes accept, in virtual time.
import assert from "node:assert/strict";
import {
  busy,
  disconnect,
  isLong,
  rejection,
  Scope,
  sessionOf,
  startAcquire,
  success,
  times,
  virtual,
} from "./scripted.js";
import { delay, fakeNode, now } from "./virtual.js";

const accept = (_, request) => success(0, request);
const reject = () => rejection(401, "UNAUTHENTICATED");
const renew = (session) => session.renew("a", 1n, { deadline: now() + 10_000, scope: new Scope() });

/** Returns a session that prefers the first of its nodes. */
async function startCluster(size, streams = false) {
  const nodes = await Promise.all(times(size, () => fakeNode(accept, { streams })));
  const session = sessionOf(...nodes);
  await startAcquire(session);
  await delay(100);
  return { nodes, session };
}

async function assertKept(session, change) {
  const { renewal } = await startAcquire(session, { ttl: 3000 });
  void renewal.run(new Scope(), () => {});
  change();
  await delay(6000);
  assert.equal(renewal.lease.loss(), undefined);
}

for (const [protocol, streams] of Object.entries({ "HTTP/1.1": false, "a stream": true })) {
  virtual(`a holder on ${protocol} keeps its lock if only one node accepts its token`, async () => {
    const { nodes, session } = await startCluster(3, streams);
    await assertKept(session, () => {
      for (const node of nodes.slice(0, 2)) node.reply = reject;
    });
    assert.equal(nodes[0].requests.find(({ op }) => op === "touch").onStream, streams);
  });

  // A rejected connection is replaced within a budget, and until then is used last.
  // Motivation: a load balancer keeps each connection at one node.
  virtual(`a holder on ${protocol} leaves the connections on which a load balancer rejects its token`, async () => {
    const { nodes, session } = await startCluster(1, streams);
    const rejecting = new Set();
    nodes[0].reply = (_, request, connection) => rejecting.add(connection) && success(0, request);
    await Promise.all(times(20, () => renew(session)));
    await assertKept(session, () => {
      nodes[0].reply = (op, request, connection) => (rejecting.has(connection) ? reject : accept)(op, request);
    });
  });
}

for (const [name, op, call] of [
  ["a single renewal", "touch", renew],
  ["a release", "release", (session) => session.release("a", 1n, 10_000)],
  ["an undo", "release", (session) => session.undo("a", session.attempts.begin(), 10_000)],
]) {
  // A call that keeps or ends a lock tries the other nodes if one rejects the caller.
  // Motivation: a new access token reaches the nodes one by one.
  virtual(`${name} continues at the next node if one rejects the caller`, async () => {
    const { nodes, session } = await startCluster(3);
    nodes[0].reply = reject;
    nodes[1].reply = () => rejection(403, "DENIED");
    await call(session);
    assert.equal(nodes[2].times(op).length, 1);
  });
}

// A rejected release is tried four times for each address.
// Motivation: an address may be a load balancer, and the lock would stay until it expires.
virtual("a rejected release is tried on four connections", async () => {
  for (const size of [1, 2, 3]) {
    const { nodes, session } = await startCluster(size);
    const connections = [];
    for (const node of nodes) node.reply = (_op, _request, connection) => connections.push(connection) && reject();
    await session.release("a", 1n, 10_000);
    assert.equal(connections.length, 4 * size);
    assert.equal(new Set(connections).size, 4 * size);
  }
});

virtual("a release still reports a loss after a rejection", async () => {
  const { nodes, session } = await startCluster(2);
  nodes[0].reply = reject;
  nodes[1].reply = () => rejection(409, "NOT_HELD");
  assert.equal(await session.release("a", 1n, 10_000), false);
});

virtual("a waiter keeps its attempt if one node rejects its token", async () => {
  const { nodes, session } = await startCluster(2);
  nodes[0].reply = (_, request) => (isLong(request) ? reject() : busy(50));
  const { key } = await startAcquire(session, { wait: 60_000 });
  assert.equal(key.attempt, nodes[0].requests.at(-1).fields.attempt);
});

virtual("a single renewal fails once all nodes have rejected its token", async () => {
  const { nodes, session } = await startCluster(3);
  for (const node of nodes) node.reply = reject;
  await assert.rejects(renew(session), { name: "UnauthenticatedError" });
  for (const node of nodes) assert.equal(node.times("touch").length, 1);
});

virtual("a single renewal does not wait for a failed node after a rejection", async () => {
  const { nodes, session } = await startCluster(2);
  nodes[0].reply = reject;
  nodes[1].reply = disconnect;
  await assert.rejects(renew(session), /UNAUTHENTICATED/);
  assert.ok(now() < 1000);
});

/** Holds a lock that every node denies from now on. */
async function holdDeniedLock(nodes, session) {
  const { renewal } = await startAcquire(session, { ttl: 30_000 }, undefined, "denied");
  void renewal.run(new Scope(), () => {});
  for (const node of nodes) {
    node.reply = (op, request) => (request.name === "denied" ? rejection(401, "UNAUTHENTICATED") : accept(op, request));
  }
}

// After a rejection, the renewals of that lock use no stream until one succeeds.
// Motivation: each rejection would end a stream that other locks need.
virtual("the renewals of a denied lock end only one stream", async () => {
  const { nodes, session } = await startCluster(3, true);
  for (const node of session.nodes.all()) session.streams.findLeader(node.authority); // opens its stream
  await holdDeniedLock(nodes, session);
  await delay(25_000);
  const renewals = nodes.flatMap(({ requests }) => requests).filter(({ op }) => op === "touch");
  assert.ok(renewals.length > 20);
  assert.equal(renewals.filter(({ onStream }) => onStream).length, 1);
});

virtual("the repeated renewals of a denied lock leave the idle connections open", async () => {
  const { nodes, session } = await startCluster(1);
  await holdDeniedLock(nodes, session);
  await delay(10_100);
  await Promise.all(times(20, () => renew(session)));
  await delay(15_000);
  assert.equal(nodes[0].open, 20);
});

for (const size of [1, 3]) {
  virtual(`rejections replace few connections to each of ${size} endpoints`, async () => {
    const { nodes, session } = await startCluster(size);
    const connections = new Set();
    for (const node of nodes) node.reply = (_op, _request, connection) => connections.add(connection) && reject();
    for (let i = 0; i < 24; i++) {
      await assert.rejects(renew(session));
      await delay(500);
    }
    assert.equal(connections.size, size * (1 + 4 + 2));
  });
}

virtual("releases have their own budget of connections", async () => {
  const { nodes, session } = await startCluster(1);
  const connections = new Set();
  nodes[0].reply = (_op, _request, connection) => connections.add(connection) && reject();
  for (let i = 0; i < 6; i++) await assert.rejects(renew(session));
  for (let i = 0; i < 2; i++) await session.release("a", 1n, 10_000);
  assert.equal(connections.size, 1 + 4 + 4);
});

virtual("a rejected connection is used last", async () => {
  const { nodes, session } = await startCluster(1);
  await Promise.all(times(2, () => renew(session)));
  let last;
  nodes[0].reply = (_op, _request, connection) => {
    last = connection;
    return reject();
  };
  for (let i = 0; i < 6; i++) await assert.rejects(renew(session)); // uses up the replacements
  nodes[0].reply = (op, request, connection) => (connection === last ? reject : accept)(op, request);
  for (let i = 0; i < 3; i++) await renew(session);
});

virtual("a rejected renewal moves to a new connection although an earlier rejection was recent", async () => {
  const { nodes, session } = await startCluster(1);
  nodes[0].reply = reject;
  await assert.rejects(renew(session));
  const rejecting = new Set();
  nodes[0].reply = (_, request, connection) => rejecting.add(connection) && success(0, request);
  await Promise.all(times(40, () => renew(session)));
  await assertKept(session, () => {
    nodes[0].reply = (op, request, connection) => (rejecting.has(connection) ? reject : accept)(op, request);
  });
});

virtual("a lock returns to the stream once its renewal is accepted again", async () => {
  const { nodes, session } = await startCluster(1, true);
  await holdDeniedLock(nodes, session);
  await delay(12_000);
  nodes[0].reply = accept;
  await delay(15_000);
  assert.equal(nodes[0].requests.findLast(({ op }) => op === "touch").onStream, true);
});
