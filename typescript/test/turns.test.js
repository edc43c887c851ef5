// Tests that the event loop can read responses between renewals that are due together.
import assert from "node:assert/strict";
import { Scope, sessionOf, success, times, virtual } from "./scripted.js";
import { delay, fakeNode } from "./virtual.js";

const { Renewal } = await import("../dist/esm/worker/renewal.js");

const TTL = 6000;
const LOCKS = 200;

/** Returns the arguments of the calls of a method, grouped by turn of the event loop. */
function recordTurns(object, method) {
  const original = object[method].bind(object);
  const turns = [];
  let calls = [];
  object[method] = (...args) => {
    if (calls.length === 0) {
      turns.push(calls);
      process.nextTick(() => {
        calls = [];
      });
    }
    calls.push(args);
    return original(...args);
  };
  return turns;
}

async function holdLocks() {
  const node = await fakeNode((_, body) => success(1, body));
  const session = sessionOf(node);
  const scopes = times(LOCKS, () => new Scope());
  for (const [i, scope] of scopes.entries()) {
    void new Renewal(session, { name: String(i), token: 1n }, 0, TTL).run(scope, () => {});
  }
  return { node, session, scopes };
}

const longest = (turns) => Math.max(...turns.map((calls) => calls.length));

virtual("renewals start in order, and at most 64 in a turn", async () => {
  const { session } = await holdLocks();
  const turns = recordTurns(session, "renew");
  await delay(TTL / 2);
  assert.equal(longest(turns), 64);
  assert.deepEqual(
    turns.flat().map(([name]) => name),
    times(LOCKS, (_, i) => String(i)),
  );
});

virtual("at most four renewals start over HTTP in a turn", async () => {
  const { node, session } = await holdLocks();
  const turns = recordTurns(session.transport, "open");
  await delay(TTL / 2);
  assert.equal(longest(turns), 4);
  assert.equal(node.requests.length, LOCKS);
});

virtual("a renewal is not sent if its lock is released while it waits for its turn", async () => {
  const { node, session, scopes } = await holdLocks();
  const renew = session.renew.bind(session);
  session.renew = (...args) => {
    for (const scope of scopes.slice(10, -10)) scope.cancel();
    return renew(...args);
  };
  await delay(TTL / 2);
  assert.equal(node.requests.length, 20);
});
