// Tests how soon renewals return to a stream after a fault, in virtual time. HTTP/1.1 cannot carry so many of them.
import assert from "node:assert/strict";
import { Socket } from "node:net";
import { assertBetween, disconnect, Scope, sessionOf, startAcquire, success, times, virtual } from "./scripted.js";
import { delay, fakeNode, NEVER, now } from "./virtual.js";

const ROUND_TRIP = 200;
/** These renewals take 3.2 s over HTTP/1.1. */
const RENEWALS = 1024;
const SWITCH_TIME = 200;

const respond = (_, request) => success(ROUND_TRIP, request);
const isStream = (connection) => !(connection instanceof Socket);

async function startCluster(size) {
  const nodes = await Promise.all(times(size, () => fakeNode(respond, { streams: true })));
  const session = sessionOf(...nodes);
  await startAcquire(session);
  await delay(1000);
  return { nodes, session };
}

function renew(session) {
  const options = {
    kind: "scheduled renewal",
    deadline: now() + 10_000,
    scope: new Scope(),
    mayStream: true,
    switchTime: SWITCH_TIME + 1,
  };
  return session.renew("a", 1n, options);
}

async function timeOfRenewals(session) {
  const began = now();
  await Promise.all(times(RENEWALS, () => renew(session)));
  return now() - began;
}

/** Applies a fault to the stream that carries the next call, and not to later streams. */
function breakStream(node, fault) {
  let broken;
  node.reply = (op, request, connection) => {
    if (isStream(connection)) broken ??= connection;
    return (connection === broken ? fault : respond)(op, request, connection);
  };
}

// The first pause after a stream fails is short if streams have worked.
// Motivation: a brief fault would outlast the renewal budget of many locks.
virtual("the retries of many renewals use a new stream soon after one has broken", async () => {
  const { nodes, session } = await startCluster(1);
  breakStream(nodes[0], disconnect);
  assertBetween(await timeOfRenewals(session), 0, 4 * ROUND_TRIP);
});

// The client replaces a stream that has a late call if a renewal over HTTP/1.1 is much faster than the ping.
// Motivation: the hung stream would block a new one for 15 s.
virtual("the retries of many renewals use a new stream soon after one hangs", async () => {
  const { nodes, session } = await startCluster(1);
  breakStream(nodes[0], () => [NEVER]);
  assertBetween(await timeOfRenewals(session), 0, 2 * SWITCH_TIME + 7 * ROUND_TRIP);
});

// The retry of a renewal may use a stream.
// Motivation: after a failover, thousands of retries would share 64 connections.
virtual("the retries of many renewals use the stream of the next node if theirs freezes", async () => {
  const { nodes, session } = await startCluster(2);
  nodes[0].reply = () => [NEVER];
  assertBetween(await timeOfRenewals(session), 0, SWITCH_TIME + 5 * ROUND_TRIP);
});

// A renewal uses each stream only once.
// Motivation: behind a load balancer, the stream may lead to a node that is cut off.
virtual("a renewal tries a stream once, because a new connection may reach another node", async () => {
  const { nodes, session } = await startCluster(1);
  breakStream(nodes[0], () => [0, 503]);
  await renew(session);
  const onStream = nodes[0].requests.filter(({ op }) => op === "touch").map(({ onStream }) => onStream);
  assert.deepEqual(onStream, [true, false]);
});

for (const [state, hasWorked, most] of [
  ["have worked", true, 12],
  ["have never worked", false, 4],
]) {
  // The pause between streams doubles with further failures.
  // Motivation: an HTTP/1.1 proxy rejects every stream.
  virtual(`the pause between failing streams doubles if streams ${state}`, async () => {
    const node = await fakeNode(respond, { streams: true });
    const session = sessionOf(node);
    const failed = new Set();
    node.reply = (op, request, connection) => {
      const works = hasWorked && now() < 1000;
      if (works || !isStream(connection)) return respond(op, request);
      failed.add(connection);
      return disconnect(op, request, connection);
    };
    while (now() < 30_000) await startAcquire(session);
    assertBetween(failed.size, 3, most);
  });
}

// Streams that follow a leader hint have their own pause.
// Motivation: an unreachable leader would get no stream long after it has returned.
virtual("the failed streams to an unreachable leader do not delay its stream once it responds", async () => {
  const { nodes, session } = await startCluster(2);
  nodes[1].reply = disconnect;
  for (; now() < 60_000; await delay(500)) session.streams.findLeader(`127.0.0.1:${nodes[1].endpoint.port}`);
  nodes[0].reply = () => [NEVER];
  nodes[1].reply = respond;
  assertBetween(await timeOfRenewals(session), 0, SWITCH_TIME + 5 * ROUND_TRIP);
});
