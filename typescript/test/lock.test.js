// The lock object, withLock and close, with a real node or a scripted one.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { InvalidRequestError, LockLostError, NotHeldError } from "semanode";
import { startNode } from "semanode/testing";
import { awaitState, longTTL, shortTTL, timeout } from "./fixtures.js";
import { hang, mockNode } from "./mock.js";

const long = { ttl: longTTL };
const forever = { wait: Number.POSITIVE_INFINITY };
const aborted = (signal) => signal.aborted || once(signal, "abort");

/** Starts a withLock call, and resolves once its work runs. `result` resolves with the call's error, if any. */
async function startWork(client, name, options, work) {
  const started = Promise.withResolvers();
  const call = client.withLock(name, options, (lock) => {
    started.resolve(lock);
    return work(lock);
  });
  return { lock: await Promise.race([started.promise, call]), result: call.catch((error) => error) };
}

describe("a lock", { concurrency: true, timeout }, () => {
  let node;
  let client;
  before(async () => {
    node = await startNode();
    client = node.client();
  });
  after(() => node?.stop());

  it("aborts its signal before the release is sent", async () => {
    const { name, signal, release } = await client.lock("signal/release", long);
    let inner;
    signal.addEventListener("abort", () => {
      inner = release();
    });
    const released = release();
    assert.ok(signal.reason instanceof NotHeldError);
    assert.equal(inner, released);
    await released;
    await client.withLock(name, () => assert.throws(() => signal.throwIfAborted(), NotHeldError));
  });

  it("has an aborted signal if that is first read after the release", async () => {
    const lock = await client.withLock("signal/late", (lock) => lock);
    assert.ok(lock.signal.aborted && lock.signal.reason instanceof NotHeldError);
  });

  it("has a native signal", async (t) => {
    const silent = await mockNode(t, { get: hang });
    const { signal, release } = await client.lock("signal/native", long);
    assert.equal(Object.getPrototypeOf(signal).constructor, AbortSignal);
    const calls = [
      assert.rejects(fetch(`http://${silent.endpoint}/get`, { signal }), NotHeldError),
      assert.rejects(sleep(longTTL, 0, { signal }), { name: "AbortError" }),
    ];
    const derived = AbortSignal.any([signal]);
    await silent.received("get");
    await Promise.all([release(), ...calls]);
    assert.equal(derived.reason, signal.reason);
  });

  it("runs abort listeners in the context of its own acquire", async () => {
    const request = new AsyncLocalStorage();
    const own = node.client();
    const contexts = [];
    const options = { lost: { ttl: shortTTL, atMost: shortTTL / 2 }, closed: long };
    const [lost] = await Promise.all(
      Object.keys(options).map((name) =>
        request.run(name, async () => {
          const { signal } = await own.lock(`context/${name}`, options[name]);
          signal.addEventListener("abort", () => contexts.push(request.getStore()));
          return signal;
        }),
      ),
    );
    await aborted(lost);
    await request.run("other", () => own.close());
    assert.deepEqual(contexts, ["lost", "closed"]);
  });

  it("rejects withLock after a lapse without waiting for the release", async (t) => {
    const silent = await mockNode(t, { touch: hang, release: hang });
    const { lock, result } = await startWork(silent.client(), "a", { ttl: shortTTL }, ({ signal }) => aborted(signal));
    await aborted(lock.signal);
    assert.equal(await Promise.race([result.then(({ name }) => name), sleep(0, "pending")]), "LockLostError");
    await silent.received("release");
  });

  it("reports a lapse earlier by its wind-down", async (t) => {
    const silent = await mockNode(t, { touch: hang });
    const own = silent.client();
    const early = await own.lock("early", { ttl: 2 * shortTTL, windDown: shortTTL });
    const plain = await own.lock("plain", { ttl: 1.5 * shortTTL });
    const first = await Promise.race([plain, early].map(async (lock) => (await aborted(lock.signal)) && lock));
    assert.equal(first.name, "early");
    assert.equal(first.signal.reason.name, "LockLostError");
    assert.equal(silent.bodies("acquire")[0].timeout, `${2 * shortTTL}ms`);
    for (const windDown of [-1, 501, "1", Number.NaN]) {
      await assert.rejects(own.lock("a", { ttl: 1000, windDown }), /windDown must be between 0 and half the TTL/);
    }
  });

  it("is not taken for a generator function", async () => {
    for (const work of [function* () {}, async function* () {}, function* () {}.bind(null)]) {
      await assert.rejects(client.withLock("generator", work), InvalidRequestError);
    }
  });

  it("rejects an observable as the result, and is released", async () => {
    class Observable {
      "@@observable"() {
        return this;
      }
    }
    for (const work of [() => new Observable(), async () => new Observable()]) {
      await assert.rejects(client.withLock("observable", { wait: 0 }, work), InvalidRequestError);
    }
    const subscribable = { subscribe() {} }; // such as a Redis client
    assert.equal(await client.withLock("observable", () => subscribable), subscribable);
  });

  it("warns at once about a wait for itself, which can still succeed", async (t) => {
    const warnings = [];
    t.mock.method(process, "emitWarning", (text) => text.includes('"nested/warn" is requested') && warnings.push(text));
    let inner;
    await client.withLock("nested/warn", long, async ({ name }) => {
      assert.equal(await client.tryLock(name), null);
      assert.equal(warnings.length, 0);
      inner = Promise.all([1, 2].map((value) => client.withLock(name, () => value)));
      assert.equal(warnings.length, 1);
    });
    assert.deepEqual(await inner, [1, 2]);
  });

  for (const [title, modes, conflict] of [
    ["a mutex", [{}, {}], true],
    ["read locks", [{ shared: true }, { shared: true }], false],
    ["an upgrade", [{ shared: true }, {}], true],
    ["a downgrade", [{}, { shared: true }], true],
    ["enough permits", [{ permits: 3, weight: 2 }, { permits: 3 }], false],
    ["too few permits", [{ permits: 2 }, { permits: 2 }, { permits: 5 }], true],
  ]) {
    it(`${conflict ? "rejects" : "allows"} nesting ${title} with rejectNested`, async () => {
      const nest = ([mode, ...rest]) =>
        mode && client.withLock(`nested/${title}`, { ...mode, rejectNested: true }, () => nest(rest));
      await (conflict ? assert.rejects(nest(modes), /not reentrant/) : nest(modes));
    });
  }

  it("detects nesting in the further names of a multi-lock", async () => {
    const options = { also: ["nested/part"], rejectNested: true };
    const nested = client.withLock("nested/outer", options, () => client.lock("nested/inner", options));
    await assert.rejects(nested, { name: "InvalidRequestError", lockName: "nested/part" });
  });

  it("is renewed while close waits for its work, and released before close resolves", async (t) => {
    const own = node.client();
    const cleanup = Promise.withResolvers();
    const { lock, result } = await startWork(own, "close/waits", { ttl: 2 * shortTTL }, () => cleanup.promise);
    let closed = false;
    const closing = own.close(forever).then(() => {
      closed = true;
    });
    assert.ok(lock.signal.reason instanceof LockLostError);
    const expiry = async () => Number((await client.get(lock.name)).holders[0].expiresAt);
    for (const first = await expiry(); (await expiry()) === first;) await sleep(100, 0, { signal: t.signal });
    assert.equal(closed, false);
    cleanup.resolve();
    await closing;
    await awaitState(t, client, lock.name, 0, 0);
    assert.equal(await result, lock.signal.reason);
  });

  it("stays held if its work outlasts the wait of close", async (t) => {
    const own = node.client();
    const cleanup = Promise.withResolvers();
    const { lock } = await startWork(own, "close/outlasts", long, () => cleanup.promise);
    await own.close({ wait: 50 });
    assert.equal(await client.tryLock(lock.name), null);
    cleanup.resolve();
    await awaitState(t, client, lock.name, 0, 0);
  });

  it("does not block a close from its own work after an early release", async () => {
    const own = node.client();
    await own.withLock("close/early", long, async ({ release }) => {
      await release();
      await own.close(forever);
    });
  });

  it("does not block a close from its own work, even beside other such calls", async () => {
    const own = node.client();
    async function work({ signal }) {
      await aborted(signal);
      await own.close(forever);
    }
    const calls = await Promise.all(["close/a", "close/b"].map((name) => startWork(own, name, long, work)));
    await own.close(forever);
    for (const { result } of calls) assert.ok((await result) instanceof LockLostError);
  });
});
