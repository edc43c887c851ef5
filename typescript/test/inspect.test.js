// The calls that read and revoke locks, with a real node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { LockHeldError, LockRevokedError, NotHeldError } from "semanode";
import { startNode } from "semanode/testing";
import { awaitState, eventually, longTTL, shortTTL, timeout } from "./fixtures.js";

describe("Client", { concurrency: true, timeout }, () => {
  let node;
  let client;
  before(async () => {
    node = await startNode();
    client = node.client({ owner: "alice" });
  });
  after(() => node?.stop());

  it("get returns holders, permits and waiters", async (t) => {
    const free = await client.get("get");
    assert.deepEqual([free.holders, free.free], [[], true]);

    const lock = await client.lock("get", { ttl: longTTL, permits: 3, weight: 2 });
    const waiter = client.withLock("get", { owner: "bob", permits: 3, weight: 2 }, () => {});
    await awaitState(t, client, "get", 1, 1);
    const { holders, line, permitsInUse, permitLimit } = await client.get("get", { line: 5 });
    const [{ owner, token, ttl, slots, expiresAt }] = holders;
    assert.deepEqual([owner, token, ttl, slots], ["alice", lock.token, longTTL, [0, 1]]);
    assert.deepEqual([permitsInUse, permitLimit, line[0].owner], [2, 3, "bob"]);
    assert.ok(expiresAt instanceof Date && line[0].since instanceof Date);
    await lock.release();
    await waiter;
  });

  it("list yields every page of a prefix in order", async () => {
    const names = Array.from({ length: 1280 }, (_, i) => `list/ä &${String(i).padStart(4, "0")}`);
    for (let i = 0; i < names.length; i += 32) {
      await client.lock(names[i], { ttl: longTTL, also: names.slice(i + 1, i + 32) });
    }
    await client.lock("list/other", { ttl: longTTL });
    const listed = await Array.fromAsync(client.list("list/ä &"));
    assert.deepEqual(
      listed.map(({ name }) => name),
      names,
    );
  });

  it("watch yields the state, then each change, until its signal aborts", async () => {
    const lock = await client.lock("watch/a", { ttl: longTTL });
    const controller = new AbortController();
    const changes = client.watch("watch/", { signal: controller.signal });
    const state = new Map();
    async function readUntil(condition) {
      while (!condition()) {
        const { restart, semaphores } = (await changes.next()).value;
        if (restart) state.clear();
        for (const { name, holders } of semaphores) state.set(name, holders[0]?.token);
      }
    }
    await readUntil(() => state.get("watch/a") === lock.token);
    await lock.release();
    const next = await client.lock("watch/b", { ttl: longTTL });
    await readUntil(() => !state.get("watch/a") && state.get("watch/b") === next.token);

    const pending = Array.fromAsync(changes);
    controller.abort();
    await assert.rejects(pending, { name: "AbortError" });
  });

  it("closing a watch ends a pending next", async () => {
    const changes = client.watch("quiet/");
    while (!(await changes.next()).value.synced);
    const done = { done: true, value: undefined };
    assert.deepEqual(await Promise.all([changes.next(), changes.return()]), [done, done]);
  });

  it("waitUntilFree waits for the release, and reports the holder after its wait", async () => {
    const { name, token, release } = await client.lock("free", { ttl: longTTL });
    const free = client.waitUntilFree(name).then(() => client.get(name));
    const error = await client.waitUntilFree(name, { wait: 0 }).catch((error) => error);
    assert.ok(error instanceof LockHeldError);
    assert.equal(error.holder.token, token);
    await assert.rejects(client.waitUntilFree(name, { signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
    await release();
    assert.equal((await free).free, true);
  });

  it("touchToken and releaseToken continue the lock of a closed client", async () => {
    const first = node.client({ owner: "bob" });
    const { name, token } = await first.lock("token", { ttl: longTTL });
    await first.close();
    const [before] = (await client.get(name)).holders;
    const { owner, ttl, expiresAt } = await client.touchToken(name, token);
    assert.deepEqual([owner, ttl], ["bob", longTTL]);
    assert.ok(expiresAt > before.expiresAt);
    await assert.rejects(client.touchToken(name, token + 1n), NotHeldError);
    assert.equal(await client.releaseToken(name, token + 1n), false);
    assert.equal(await client.releaseToken(name, token), true);
    assert.equal(await client.releaseToken(name, token), false);
    await assert.rejects(client.touchToken(name, token), NotHeldError);
  });

  it("touchToken returns how a lock is shared", async () => {
    for (const [options, expected] of [
      [{}, [1, 1, undefined]],
      [{ permits: 3, weight: 2 }, [3, 2, undefined]],
      [{ shared: true }, [undefined, 1, true]],
    ]) {
      await client.withLock("sharing", options, async ({ name, token }) => {
        const { permits, weight, shared } = await client.touchToken(name, token);
        assert.deepEqual([permits, weight, shared], expected);
      });
    }
  });

  it("errors can be serialized as JSON", async () => {
    const { name, token } = await client.lock("json", { ttl: longTTL });
    const error = await client.lock(name, { wait: 0 }).catch((error) => error);
    const json = JSON.parse(JSON.stringify(error));
    assert.deepEqual([json.name, json.message, json.holder.token], ["LockHeldError", error.message, String(token)]);
  });

  it("revoke notifies the holder, which keeps the lock until it releases it", async () => {
    const { name, token, signal, check, release } = await client.lock("revoke", { ttl: shortTTL });
    const aborted = once(signal, "abort");
    await client.revoke(name, token, { grace: longTTL });
    await aborted;
    assert.equal(signal.reason.reason, "revoked");
    assert.throws(check, LockRevokedError);
    assert.equal((await client.get(name)).holders[0].cutoff.reason, "revoked");
    assert.equal(await client.tryLock(name), null);

    await assert.rejects(release(), LockRevokedError);
    await assert.rejects(client.revoke(name, token), NotHeldError);
  });

  it("history finds a released lock during its minimum hold time", async () => {
    await client.withLock("skipped", { atLeast: 3_600_000 }, () => {});
    const since = new Date(Date.now() + 1_800_000);
    const [record] = await Array.fromAsync(client.history({ prefix: "skipped", since }));
    assert.equal(record.end, "released");
    assert.ok(record.blockedUntil > since);
  });

  it("history yields every page, newest first, and filters", async (t) => {
    const tokens = [];
    for (const owner of ["ann", "ben", "cy"])
      tokens.unshift(await client.withLock("history", { owner }, (l) => l.token));
    let records;
    await eventually(t, async () => {
      records = await Array.fromAsync(client.history({ prefix: "history", exact: true, pageSize: 2 }));
      return records.filter(({ end }) => end === "released").length === tokens.length;
    });
    assert.deepEqual(
      records.map(({ token }) => token),
      tokens,
    );
    assert.ok(records[0].grantedAt instanceof Date);
    assert.equal(typeof records[0].duration, "number");
    assert.deepEqual(await Array.fromAsync(client.history({ token: tokens[1] })), [records[1]]);
    assert.deepEqual(await Array.fromAsync(client.history({ owner: "ben", since: new Date(1e12) })), [records[1]]);
  });

  it("status returns the nodes and the leader", async () => {
    const { nodes, term, commitIndex } = await client.status();
    assert.deepEqual(
      nodes.map(({ grpcAddr, leader }) => [grpcAddr, leader]),
      [[node.endpoints[0], true]],
    );
    assert.deepEqual([typeof term, typeof commitIndex], ["number", "number"]);
  });
});
