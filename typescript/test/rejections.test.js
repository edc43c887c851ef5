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
  virtual(`${name} continues at the next node if one rejects the caller`, async () => {
    const { nodes, session } = await startCluster(3);
    nodes[0].reply = reject;
    nodes[1].reply = () => rejection(403, "DENIED");
    await call(session);
    assert.equal(nodes[2].times(op).length, 1);
  });
}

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
