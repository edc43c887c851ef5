// Tests the smaller heuristics of the transport, in virtual time.
import assert from "node:assert/strict";
import dns from "node:dns/promises";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import {
  assertBetween,
  busy,
  disconnect,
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

// These modules must load after the clock has been replaced.
const { Session } = await import("../dist/esm/worker/session.js");
const { watch } = await import("../dist/esm/worker/watch.js");

const accept = (_, request) => success(0, request);
const frozen = () => [NEVER];
const SYNCED = 'data: {"synced":true}\n\n';

function get(session, within = 10_000) {
  const request = { method: "GET", path: "/v1/get", fields: {}, accept: (_, status) => status === 200 };
  return session.send({ ...request, kind: "other", lane: "reserved", deadline: now() + within, scope: new Scope() });
}

/** Runs `body` while a function of a built-in module is replaced. */
async function replacing(module, name, replacement, body) {
  const original = module[name];
  module[name] = replacement;
  syncBuiltinESMExports();
  try {
    await body();
  } finally {
    module[name] = original;
    syncBuiltinESMExports();
  }
}

// Motivation: each call would try a failed node first.
virtual("a call starts at the node that responded last", async () => {
  const [first, second] = [await fakeNode(() => noLeader()), await fakeNode(accept)];
  const session = sessionOf(first, second);
  for (let i = 0; i < 3; i++) await get(session);
  assert.equal(first.requests.length, 1);
});

// The switch time is at most half of the call's remaining time.
// Motivation: a short call would never reach a second node.
virtual("a call with little time leaves half of it for another node", async () => {
  const [first, second] = [await fakeNode(accept), await fakeNode(accept)];
  const session = sessionOf(first, second);
  await get(session);
  first.reply = frozen;
  await get(session, 600);
  assert.equal(now(), 300);
});

// A failure on a pooled connection is repeated at once at the same node.
// Motivation: the peer may have closed the connection while it was idle.
virtual("a broken pooled connection is no evidence against its node", async () => {
  const [first, second] = [await fakeNode(accept), await fakeNode(accept)];
  const session = sessionOf(first, second);
  await get(session);
  const replies = [disconnect];
  first.reply = (...request) => (replies.pop() ?? accept)(...request);
  await get(session);
  assert.deepEqual([first.requests.length, second.requests.length], [3, 0]);
});

// A read is not late once its body has started.
// Motivation: a long list takes more than the switch time.
virtual("a read is not repeated while its body arrives", async () => {
  const node = await fakeNode((_op, _fields, _connection, response) => {
    response.write("{");
    setTimeout(() => response.end("}"), 7000);
    return [NEVER];
  });
  await get(sessionOf(node));
  assert.equal(node.requests.length, 1);
});

for (const [code, expected] of [
  ["NOT_LEADER", [0, 0, 3000]],
  ["OVERLOADED", [0, 3000, 6000]],
]) {
  // `Retry-After` applies once all nodes have failed, or at once after an overload.
  // Motivation: another node may have a leader, but all nodes share an overload.
  virtual(`the Retry-After of ${code} applies after the tries that it concerns`, async () => {
    const reply = (_op, _fields, _connection, response) => {
      response.setHeader("retry-after", "3");
      return rejection(503, code);
    };
    const nodes = await Promise.all(times(2, () => fakeNode(reply)));
    await assert.rejects(get(sessionOf(...nodes)));
    const tries = nodes.flatMap(({ requests }) => requests).filter(({ fields }) => !fields.stale);
    const arrivals = tries.map(({ at }) => at).sort((a, b) => a - b);
    for (const [i, at] of expected.entries()) assertBetween(arrivals[i], at, at + 100);
  });
}

// A timeout does not replace a node's earlier error in the message.
// Motivation: the last try has little time, and would hide a rejected certificate.
virtual("a timeout does not hide the earlier error of a node", async () => {
  const node = await fakeNode(() => (now() < 500 ? noLeader() : frozen()));
  await assert.rejects(get(sessionOf(node)), /NOT_LEADER/);
});

// The repeat of a late wait is short.
// Motivation: open waits of one attempt keep superseding each other.
virtual("the repeat of a late wait is short, and twice as long as the first request", async () => {
  const node = await fakeNode((op, fields) => {
    if (op !== "acquire" || isLong(fields)) return frozen();
    return fields.retry ? success(0, fields) : busy(0);
  });
  await startAcquire(sessionOf(node), { wait: 60_000 });
  const waits = node.requests.filter(({ op }) => op === "acquire").map(({ fields }) => waitOf(fields));
  assert.deepEqual(waits, [50, 20_000, 100]);
});

// Lookups run in the background, and a failed try starts one.
// Motivation: the program can occupy the thread pool, and a node can move.
virtual("calls use the last addresses while a lookup fails or hangs, and a failed try starts a lookup", async () => {
  const node = await fakeNode(accept);
  const lookups = [];
  const results = [async () => [{ address: "127.0.0.1" }], () => Promise.reject(new Error()), () => delay(NEVER)];
  const lookup = () => results[lookups.push(now()) - 1]();
  await replacing(dns, "lookup", lookup, async () => {
    const session = new Session({ endpoints: [{ ...node.endpoint, host: "sema.test" }] });
    await get(session);
    await delay(2000);
    node.reply = () => (now() === 2000 ? [0, 502, ""] : success(0));
    await get(session);
    await delay(70_000 - now());
    await get(session);
    assert.deepEqual([lookups, now()], [[0, 2000, 70_000], 70_000]);
  });
});

// A call waits only 50 ms for credential files that it has read before.
// Motivation: reading them needs the thread pool, which the program can occupy.
virtual("a call waits only briefly for a token file that it has read before", async () => {
  const node = await fakeNode(accept);
  async function* createReadStream() {
    yield now() === 0 ? Buffer.from(`sema_${"a".repeat(48)}`) : delay(NEVER);
  }
  await replacing(fs, "createReadStream", createReadStream, async () => {
    const session = new Session({ endpoints: [node.endpoint], tokenFile: "token" });
    await get(session);
    await delay(2000);
    await get(session);
    assert.equal(now(), 2050);
  });
});

async function streamingSession() {
  const node = await fakeNode(accept, { streams: true });
  const session = sessionOf(node);
  await startAcquire(session);
  await delay(100);
  return { node, session };
}

// A stream takes no acquires once it has 1,024 pending calls.
// Motivation: a node stops reading a full stream, which would delay renewals.
virtual("acquires leave most of a stream to renewals", async () => {
  const { node, session } = await streamingSession();
  node.reply = (op, request) => success(op === "touch" ? NEVER : 0, request);
  const renew = () => session.renew("a", 1n, { deadline: 10_000, scope: new Scope(), mayStream: true });
  void Promise.allSettled(times(1030, renew));
  await startAcquire(session);
  await delay(1);
  const onStream = (op) => node.requests.filter((request) => request.op === op && request.onStream).length;
  assert.deepEqual([onStream("acquire"), onStream("touch")], [0, 1030]);
});

// An idle stream is closed after 50 s.
// Motivation: many proxies drop it after a minute.
virtual("an idle stream is closed before a proxy would drop it", async () => {
  const { node, session } = await streamingSession();
  for (const idle of [49_000, 49_000, 51_000]) {
    await delay(idle);
    await startAcquire(session);
  }
  const onStream = node.requests.filter(({ op }) => op === "acquire").map(({ onStream }) => onStream);
  assert.deepEqual(onStream, [false, true, true, false]);
});

/** Reads a watch in the background for some time, and returns when it has connected. */
async function connectionsOfWatch(reply, time) {
  const node = await fakeNode(reply);
  const read = async () => {
    for await (const _ of watch(sessionOf(node), "", new Scope()));
  };
  read().catch(() => {});
  await delay(time);
  return node.times("watch");
}

// A watch that is silent for 20 s connects again.
// Motivation: a frozen node closes no connections.
virtual("a silent watch connects again", async () => {
  const reply = (_op, _fields, _connection, response) => {
    response.write(SYNCED);
    return [NEVER];
  };
  const [, second] = await connectionsOfWatch(reply, 21_000);
  assertBetween(second, 20_000, 20_025);
});

// A watch resets its backoff only after a connection has lasted.
// Motivation: each connection resends the whole state.
virtual("a watch backs off if its connections are short", async () => {
  const { length } = await connectionsOfWatch(() => [0, 200, SYNCED], 5000);
  assertBetween(length, 5, 25);
});

const OUT_OF_DATE = [1500, 200, 'event: error\ndata: {"error":{"code":"NOT_LEADER","message":"no leader"}}\n\n'];

// A watch yields `outdated` if no node takes over within a second.
// Motivation: after a `restart` without any state, programs would show held locks as free.
virtual("a watch reports each outage once without a restart", async () => {
  const synced = [0, 200, SYNCED];
  const replies = [synced, synced, ...Array(10).fill(OUT_OF_DATE), synced, OUT_OF_DATE, synced];
  const node = await fakeNode(() => replies.shift());
  const seen = [];
  for await (const change of watch(sessionOf(node), "", new Scope())) {
    const flags = ["restart", "synced", "outdated"].filter((flag) => change[flag]);
    if (seen.push(flags.join()) === 6) break;
  }
  assert.deepEqual(seen, ["synced", "synced", "outdated", "synced", "outdated", "synced"]);
});

// A watch has no time limit once a node has accepted it.
// Motivation: a node without a leader ends each stream before its first state.
virtual("a watch that begins in an outage outlasts it", async () => {
  const node = await fakeNode(() => (now() < 60_000 ? OUT_OF_DATE : [0, 200, SYNCED]));
  const { value } = await watch(sessionOf(node), "", new Scope()).next();
  assert.equal(value.synced, true);
});

// A running watch waits for a full node.
// Motivation: all watchers of a failed node arrive at the others together.
virtual("a watch that has had the whole state waits for a full node", async () => {
  const reply = (_op, _fields, _connection, response) => {
    response.setHeader("retry-after", "1");
    return now() === 0 ? [0, 200, SYNCED] : rejection(429, "LIMIT");
  };
  const [, second, third] = await connectionsOfWatch(reply, 3000);
  assertBetween(third - second, 1500, 2001);
});
