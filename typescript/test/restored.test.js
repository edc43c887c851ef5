// Restored copies of one client contend at a real node, and lose responses.
import "./slow-clock.js";
import assert from "node:assert/strict";
import { test } from "node:test";
import { startNode } from "semanode/testing";
import { acquireRequest } from "../dist/esm/arguments.js";
import { Acquire } from "../dist/esm/worker/acquire.js";
import { Session } from "../dist/esm/worker/session.js";
import { Scope } from "../dist/esm/worker/sync.js";
import { withoutEntropy } from "./entropy.js";
import { binary, eventually, longTTL, startProxy, timeout } from "./fixtures.js";

const COPIES = 20;
const ROUNDS = 3;

function sessionAt(t, { endpoints }) {
  const [host, port] = endpoints[0].split(":");
  const session = new Session({ endpoints: [{ host, port: Number(port), tls: false, path: "" }] });
  t.after(() => session.disconnect());
  // An undo in the background would outlast the node, and keep the process alive.
  const undo = session.undo.bind(session);
  session.undo = (name, key, lifetime) => undo(name, key, lifetime, timeout);
  return session;
}

/** Resolves with a token, or with undefined if the lock is held. */
async function acquire(session, name, wait) {
  const request = acquireRequest(name, { ttl: longTTL }, "the same owner", wait);
  try {
    const { hold } = await new Acquire(session, request, new Scope()).run();
    return hold.token;
  } catch (error) {
    if (error.name === "LockHeldError" && wait === 0) return undefined;
    throw error;
  }
}

/** Returns a session with the same client ID and number as every other copy. */
async function restoreCopy(t, proxy, usesStream) {
  const session = sessionAt(t, proxy);
  const { attempts, streams } = session;
  const key = withoutEntropy(() => attempts.begin());
  t.mock.method(attempts, "begin", () => key, { times: 1 });
  await acquire(session, "before the snapshot", 0);

  const call = { path: "/v1/acquire", fields: { name: "a", ...key } };
  if (usesStream) await eventually(t, () => streams.route(call));
  else streams.route = () => undefined;
  return session;
}

/**
 * Records the attempts of a session that are finished or undone. The grant of a finished attempt would stay until it
 * expires, so `janitor` removes it.
 */
function observe(session, janitor, { finished, undone }) {
  const send = session.send.bind(session);
  session.send = async (call) => {
    const { name, client, attempt, lowestOpen } = call.fields;
    if (!attempt) return send(call);
    const id = `${client} ${attempt}`;
    if (call.path === "/v1/release") undone.push(id);
    try {
      return await send(call);
    } catch (error) {
      if (call.path === "/v1/acquire" && error.name === "NotHeldError") {
        finished.add(id);
        await janitor.undo(name, { client, attempt, lowestOpen }, longTTL);
      }
      throw error;
    }
  };
}

async function contend(t, { wait, usesStream }) {
  const node = await startNode({ binary });
  t.after(() => node.stop());
  const janitor = sessionAt(t, node);
  const attempts = { finished: new Set(), undone: [] };
  const copies = [];
  for (let i = 0; i < COPIES; i++) {
    const proxy = await startProxy(t, node);
    const session = await restoreCopy(t, proxy, usesStream);
    observe(session, janitor, attempts);
    copies.push({ proxy, session });
  }

  const tokens = [];
  const takeTurns = async ({ proxy, session }, index) => {
    for (let round = 0; round < ROUNDS; round++) {
      proxy.losesResponse = index % ROUNDS === round;
      const token = await acquire(session, "a", wait);
      if (token === undefined) continue;
      tokens.push(token);
      assert.ok(await session.release("a", token, longTTL), "another copy has released the lock");
    }
  };
  const results = await Promise.allSettled(copies.map(takeTurns));

  assert.deepEqual(
    results.filter(({ status }) => status === "rejected"),
    [],
  );
  assert.equal(new Set(tokens).size, tokens.length, "two copies have received the same token");
  assert.ok(attempts.finished.size > 0, "the copies did not share a client ID");
  assert.deepEqual(
    attempts.undone.filter((id) => attempts.finished.has(id)),
    [],
  );
}

test("twenty copies that try over HTTP never share a grant", { timeout }, (t) =>
  contend(t, { wait: 0, usesStream: false }),
);

test("twenty copies that try on streams never share a grant", { timeout }, (t) =>
  contend(t, { wait: 0, usesStream: true }),
);

test("twenty copies that wait over HTTP never share a grant", { timeout }, (t) =>
  contend(t, { wait: timeout, usesStream: false }),
);

test("twenty copies that wait on streams never share a grant", { timeout }, (t) =>
  contend(t, { wait: timeout, usesStream: true }),
);
