// Tests the client against scripted responses, which a real node produces only by chance.
import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import * as sema from "../dist/esm/index.js";
import { shortTTL, shortWait } from "./fixtures.js";
import { busy, disconnect, failure, grant, hang, inTurn, mockNode, TOKEN } from "./mock.js";

const HOUR = 3_600_000;
const options = { concurrency: true, timeout: 120_000 };

const keyOf = ({ client, attempt }) => `${client}/${attempt}`;
const aborted = ({ signal }) => signal.aborted || once(signal, "abort");
/** Confirms a queue position at once, and leaves a long wait pending. */
const queued = (body) => (Number.parseInt(body.wait ?? "0", 10) > 100 ? hang() : busy(body));

describe("acquire", options, () => {
  test("ends a wait at its queue position only until that is confirmed", async (t) => {
    const node = await mockNode(t, {
      acquire: (body, { request }) => (request.headers["sema-wait-until"] === "queued" ? busy(body) : grant(body)),
    });
    await node.client().lock("a", { ttl: HOUR });
    assert.ok(node.log.some(({ headers }) => headers["sema-wait-until"]));
  });

  test("sends its options and keeps the precision of the token", async (t) => {
    const node = await mockNode(t, { acquire: (body) => grant(body, { also: [{ name: "b" }] }) });
    const request = { ttl: HOUR, permits: 3, weight: 2, atLeast: 5, atMost: HOUR, also: [{ name: "b", shared: true }] };
    const result = await node.client({ owner: "me" }).withLock("a", request, ({ token, parts, check }) => {
      check();
      return [token, parts.map(({ name }) => name)];
    });
    assert.deepEqual(result, [TOKEN, ["a", "b"]]);
    const [{ client, attempt, lowestOpen, wait, ...fields }] = node.bodies("acquire");
    const { ttl, ...modes } = request;
    const durations = { timeout: "3600000ms", atLeast: "5ms", atMost: "3600000ms" };
    assert.deepEqual(fields, { name: "a", owner: "me", ...modes, ...durations });
    assert.deepEqual(node.bodies("release")[0], { name: "a", token: String(TOKEN) });
  });

  for (const [name, fail] of Object.entries({
    "drops the connection": disconnect,
    hangs: hang,
    "has no leader": () => failure(503, "NOT_LEADER"),
    "is a failing proxy": () => [502, "<html>"],
    "grants another name": () => grant({ name: "other" }),
  })) {
    test(`keeps its key on the next node if the first ${name}`, async (t) => {
      const [first, second] = [await mockNode(t, { acquire: fail }), await mockNode(t)];
      await first.client({ endpoints: [first.endpoint, second.endpoint] }).lock("a");
      await first.received("acquire");
      assert.equal(keyOf(second.bodies("acquire")[0]), keyOf(first.bodies("acquire")[0]));
      assert.equal(second.bodies("acquire")[0].retry, true);
    });
  }

  test("waits in bounded requests, and leaves a node that freezes meanwhile", async (t) => {
    const first = await mockNode(t, { acquire: queued, get: hang });
    const probed = () => first.bodies("get").length > 0;
    const second = await mockNode(t, { acquire: (body) => (probed() ? grant(body) : failure(503, "NOT_LEADER")) });
    await first.client({ endpoints: [first.endpoint, second.endpoint] }).lock("a", { wait: 1000 * HOUR });
    const requests = [...first.bodies("acquire"), ...second.bodies("acquire")];
    assert.equal(new Set(requests.map(keyOf)).size, 1);
    assert.ok(requests.every(({ wait }) => Number.parseInt(wait, 10) <= 20_001));
  });

  test("reports an unknown outcome and undoes the attempt", async (t) => {
    const node = await mockNode(t, { acquire: hang });
    await assert.rejects(node.client().lock("a", { wait: shortWait }), sema.OutcomeUnknownError);
    await node.received("release");
    assert.equal(keyOf(node.bodies("release")[0]), keyOf(node.bodies("acquire")[0]));
  });

  test("does not report an old refusal after an outage", async (t) => {
    const node = await mockNode(t, { acquire: inTurn(busy, hang) });
    await assert.rejects(node.client().lock("a", { wait: shortWait }), sema.OutcomeUnknownError);
  });

  test("does not use a grant that expired on its way", async (t) => {
    const ttl = 4500; // a third of it is within the time limit of one request
    const node = await mockNode(t, {
      acquire: inTurn(
        (body) => sleep(ttl / 3 + 50, grant(body, { token: "1" })),
        (body) => grant(body),
      ),
      touch: (body) => (body.token === "1" ? failure(409, "NOT_HELD") : grant(body)),
    });
    assert.equal((await node.client().lock("a", { ttl })).token, TOKEN);
  });

  // A grant that equals the previous one on its connection is discarded.
  // Motivation: a duplicated response would start a second lease.
  test("does not take the copy of a grant for a new one", async (t) => {
    const copy = grant({ name: "a" });
    const node = await mockNode(t, {
      acquire: inTurn(
        () => copy,
        () => copy,
        busy,
      ),
    });
    await node.client().lock("a");
    assert.equal(await node.client().tryLock("a"), null);
  });

  test("is undone by its key if it is aborted in flight", async (t) => {
    const node = await mockNode(t, { acquire: hang });
    const controller = new AbortController();
    const acquire = node.client().lock("a", { atLeast: HOUR, signal: controller.signal });
    await node.received("acquire");
    controller.abort("stop");
    await assert.rejects(acquire, (reason) => reason === "stop");
    await node.received("release");
    assert.equal(keyOf(node.bodies("release")[0]), keyOf(node.bodies("acquire")[0]));
  });

  // The process's own holders count toward the permit limit of concurrent tries.
  // Motivation: a later waiter would race an earlier one for the last permit.
  test("does not race an earlier waiter for the one permit that this process does not hold", async (t) => {
    const node = await mockNode(t, { acquire: (body) => (body.owner === "waiter" ? hang() : grant(body)) });
    const client = node.client();
    for (let i = 0; i < 9; i++) await client.lock("a", { permits: 10 });
    for (let i = 0; i < 6; i++) client.lock("a", { permits: 10, owner: "waiter" }).catch(() => {});
    const waiters = () =>
      new Set(node.bodies("acquire").flatMap((body) => (body.owner === "waiter" ? keyOf(body) : [])));
    await node.until(() => waiters().size > 0);
    await client.withLock("b", () => {});
    assert.equal(waiters().size, 1);
  });

  test("declares the enclosing locks of the same cluster", async (t) => {
    const [node, other] = [await mockNode(t), await mockNode(t)];
    await node.client().withLock("env/é", () => Promise.all([node.client().lock("b"), other.client().lock("b")]));
    await node.client().lock("c");
    const headers = ({ log }) => log.filter(({ op }) => op === "acquire").map((entry) => entry.headers["sema-under"]);
    assert.deepEqual(new Set(headers(node)), new Set([undefined, `${TOKEN}:env%2F%C3%A9`]));
    assert.equal(headers(node).at(-1), undefined);
    assert.equal(headers(other)[0], undefined);
  });
});

describe("a holder", options, () => {
  test("is stopped if its renewals get no response", async (t) => {
    const node = await mockNode(t, { touch: hang });
    const work = node.client().withLock("a", { ttl: shortTTL }, ({ signal }) => sleep(HOUR, 0, { signal }));
    await assert.rejects(work, { name: "LockLostError", message: /could not be renewed in time/ });
  });

  test("is stopped by a revocation, and keeps renewing during the grace period", async (t) => {
    let cutoff;
    const node = await mockNode(t, { touch: (body) => grant(body, { cutoff }) });
    const lock = await node.client().lock("a", { ttl: shortTTL });
    cutoff = { reason: "revoked", renewableFor: "1h0m0s" }; // only now, because a slow acquire renews its grant
    await aborted(lock);
    await node.received("touch", node.bodies("touch").length + 1);
    assert.deepEqual(node.bodies("release"), []);
    await assert.rejects(lock.release(), { name: "LockRevokedError", reason: "revoked" });
  });

  test("is stopped at its maximum, before any renewal", async (t) => {
    const cutoff = { reason: "maximum", renewableFor: "2.5s" };
    const node = await mockNode(t, { acquire: (body) => grant(body, { cutoff }) });
    await assert.rejects(node.client().withLock("a", { ttl: HOUR }, aborted), { reason: "maximum" });
  });

  const gone = () => failure(409, "NOT_HELD");

  test("reports no loss if only the retry of its release finds no lock", async (t) => {
    const node = await mockNode(t, { release: inTurn(disconnect, gone) });
    assert.equal(await node.client().withLock("a", () => 1), 1);
  });

  test("reports the error of its work instead of a loss", async (t) => {
    const node = await mockNode(t, { release: gone });
    await assert.rejects(
      node.client().withLock("a", () => Promise.reject(new RangeError())),
      RangeError,
    );
  });

  test("is stopped by close, which does not release its lock", async (t) => {
    const node = await mockNode(t, { acquire: (body) => (body.name === "a" ? grant(body) : queued(body)) });
    const client = node.client();
    const lock = await client.lock("a");
    await Promise.all([assert.rejects(client.lock("b"), sema.ClientClosedError), client.close()]);
    assert.ok(lock.signal.reason instanceof sema.LockLostError);
    assert.ok(node.bodies("release").every(({ name }) => name === "b"));
    await assert.rejects(client.get("a"), sema.ClientClosedError);
    await assert.rejects(lock.release(), sema.LockLostError);
    assert.ok(node.bodies("release").some(({ name }) => name === "a"));
  });
});

describe("reads", options, () => {
  test("status can be aborted", async (t) => {
    const node = await mockNode(t, { status: hang });
    const controller = new AbortController();
    const result = node.client().status({ signal: controller.signal });
    await node.received("status");
    controller.abort(new Error("stop"));
    await assert.rejects(result, /stop/);
  });

  test("list and history follow their pages", async (t) => {
    const record = { token: String(TOKEN), duration: "1h1m0.5s", grantedAt: "2030-01-01T00:00:00Z" };
    const coverage = { gaps: [{ reason: "pruned" }] };
    const node = await mockNode(t, {
      list: ({ after }) => [200, after ? { semaphores: [{ name: "b" }] } : { semaphores: [], next: "a" }],
      history: ({ pageToken }) => [200, { records: [record], summaries: [{}], coverage, next: pageToken ? "" : "n" }],
    });
    const history = node.client().history();
    const items = [];
    for (const source of [node.client().list(), history]) for await (const item of source) items.push(item);
    const decoded = { token: TOKEN, duration: 3_660_500, grantedAt: new Date(record.grantedAt) };
    assert.deepEqual(items, [{ name: "b" }, decoded, decoded]);
    assert.deepEqual([history.summaries.length, history.gaps], [2, coverage.gaps]);
  });

  test("a watch resumes on another node, and disconnects when its loop ends", async (t) => {
    const event = (name) => `: comment\n\ndata: {"restart":true,"semaphores":[{"name":"${name}"}],"synced":true}\n\n`;
    let closed;
    const first = await mockNode(t, { watch: () => [200, event("a")] });
    const second = await mockNode(t, {
      watch(_, { response }) {
        closed = once(response, "close");
        response.write(event("b"));
        return hang();
      },
    });
    const names = [];
    for await (const { semaphores } of first.client({ endpoints: [first.endpoint, second.endpoint] }).watch()) {
      if (names.push(semaphores[0].name) === 2) break;
    }
    assert.deepEqual(names, ["a", "b"]);
    await closed;
  });
});

// These tests occupy the event loop, so they run alone.

test("a grant that crosses an abort is undone by its key", async (t) => {
  const controller = new AbortController();
  const node = await mockNode(t, {
    acquire(body, { response }) {
      response.end(JSON.stringify(grant(body)[1]));
      response.socket.uncork();
      // The worker thread receives the grant meanwhile. If it is slower, the abort interrupts the request instead.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
      controller.abort();
      return hang();
    },
  });
  const work = node.client().withLock("a", { atLeast: HOUR, signal: controller.signal }, assert.fail);
  await assert.rejects(work, { name: "AbortError" });
  await node.received("release");
  assert.equal(keyOf(node.bodies("release")[0]), keyOf(node.bodies("acquire")[0]));
});

// The waiters for one name join the cluster's queue one at a time.
// Motivation: concurrent requests can arrive in any order.
test("10,000 waiters join in order, share one listener and leave connections for other names", async (t) => {
  const node = await mockNode(t, { acquire: (body) => (body.name === "hot" ? queued(body) : grant(body)) });
  const client = node.client();
  const controller = new AbortController();
  const { signal } = controller;
  const waits = Array.from({ length: 10_000 }, (_, i) => client.lock("hot", { owner: String(i), signal }));
  const owners = () => [
    ...new Set(
      node
        .bodies("acquire")
        .filter(({ name }) => name === "hot")
        .map(({ owner }) => owner),
    ),
  ];
  await node.until(() => owners().length >= 96);
  await client.withLock("other", () => {});
  assert.deepEqual(
    owners(),
    Array.from({ length: 96 }, (_, i) => String(i)),
  );
  assert.equal(getEventListeners(signal, "abort").length, 1);
  controller.abort();
  assert.ok((await Promise.allSettled(waits)).every(({ reason }) => reason === signal.reason));
  assert.equal(getEventListeners(signal, "abort").length, 0);
});
