// One worker in virtual time, whose group and successors are scripted. spread-node.test.js has the tests with a real node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import timers from "node:timers";
import { FakeThread, RELEASE_TIME } from "./fake-thread.js";
import { delay, inVirtualTime, now } from "./virtual.js";

timers.setInterval = (run, interval) => {
  const repeat = () => {
    handle.timer = setTimeout(repeat, interval);
    run();
  };
  const handle = { timer: setTimeout(repeat, interval), unref: () => handle };
  return handle;
};
timers.clearInterval = (handle) => clearTimeout(handle?.timer);
syncBuiltinESMExports();

const sema = await import("../dist/esm/index.js");
const { formatTag, thisProcess } = await import("../dist/esm/spread/process.js");

const ttl = 10_000;
const SHARDS = ["a", "b", "c", "d"];
const NOT_STOPPED = 'shard "feeds/shards/a": the work has not stopped';
const numbers = (length) => Array.from({ length }, (_, i) => String(i));

class FakeCluster extends FakeThread {
  renews = true;
  /** The other holders of the group, and those that a stale read returns if the node lags. */
  others = [];
  staleOthers;
  /** The number of waiters of each shard. */
  waiting = 0;
  /** Replaces the response of each read, if it is set. */
  fault;
  reads = [];

  onRead = ({ name, stale }) => {
    this.reads.push({ name, stale: stale === "true", at: now() });
    if (this.fault) return this.fault(name);
    const holders = (stale && this.staleOthers) || this.others;
    return { holders, waiting: this.waiting };
  };

  /** Returns the acquires of the names that begin with "feeds/" and `prefix`. */
  acquiresOf(prefix) {
    return this.acquires.filter(({ request }) => request.fields.name.startsWith(`feeds/${prefix}`));
  }

  get membership() {
    return this.acquiresOf("workers/").at(-1);
  }
}

function scenario(name, body) {
  test(name, async (t) => {
    const warnings = [];
    t.mock.method(process, "emitWarning", (message) => warnings.push(message));
    const cluster = new FakeCluster();
    const client = new sema.Client({ endpoints: "127.0.0.1:1", owner: "host" });
    await inVirtualTime(async () => {
      await body({ client, cluster, warnings });
      await client.close();
    })(t);
  });
}

/** Returns work that runs until its signal aborts, and then cleans up for `time`. `running` has its current shards. */
function stopsAfter(time) {
  const work = async (shard, { signal }) => {
    work.starts.push(now());
    work.running.push(shard);
    await once(signal, "abort");
    await delay(time);
    work.running.splice(work.running.indexOf(shard), 1);
  };
  return Object.assign(work, { starts: [], running: [] });
}

scenario("spread rejects invalid arguments before it sends anything", async ({ client, cluster }) => {
  const rejects = (message, ...args) =>
    assert.throws(() => client.spread(...args), { name: "InvalidRequestError", message });
  const work = assert.fail;
  for (const shards of ["ab", undefined, [], [1], numbers(1001)]) rejects(/shard/, "feeds", shards, work);
  for (const shard of ["", "b\n", "b\u0085", "b\ud800", "é".repeat(250)]) {
    const message = JSON.stringify(shard.slice(0, 100)).replaceAll("\\", "\\\\");
    rejects(new RegExp(`shard ${message}`), "feeds", ["a", shard], work);
  }
  for (const name of ["", 1, "a\n", "n".repeat(488)]) rejects(/^name/, name, SHARDS, work);
  const week = 7 * 24 * 3_600_000;
  for (const [option, ...values] of [
    ["also", ["other"]],
    ["wait", 1],
    ["owner", "", "a\n", "o".repeat(257)],
    ["ttl", 0, 99, week + 1, "1s"],
    ["atLeast", -1, week + 1],
    ["atMost", 0, week + 1],
    ["windDown", 15_001],
  ]) {
    for (const value of values) rejects(new RegExp(option), "feeds", SHARDS, { [option]: value }, work);
  }
  for (const rest of [[], [work, {}], [function* () {}]]) rejects(/spread/, "feeds", SHARDS, ...rest);
  await delay(2000);
  assert.deepEqual([cluster.acquires, cluster.reads], [[], []]);
});

scenario("the options apply to the shards, and only the TTL to the membership", async ({ client, cluster }) => {
  const shards = ["a/b", "a/b"];
  const options = { owner: "me", ttl, windDown: 3000, atLeast: 500, atMost: 60_000 };
  client.spread("feeds", shards, options, stopsAfter(0));
  shards.push("later");
  options.ttl = 1000;
  await delay(1500);

  const [membership, shard, ...more] = JSON.parse(JSON.stringify(cluster.acquires.map(({ request }) => request)));
  const [, key] = /^feeds\/workers\/([0-9a-f]{16})$/.exec(membership.fields.name);
  const also = [{ name: cluster.reads[0].name, permits: 100 }];
  const owner = `me#${key}${formatTag(thisProcess())}`;
  assert.deepEqual(membership.fields, { name: `feeds/workers/${key}`, owner, timeout: "10000ms", also });
  assert.equal(membership.ttl, ttl);
  const times = { timeout: "10000ms", atLeast: "500ms", atMost: "60000ms" };
  assert.deepEqual(shard.fields, { name: "feeds/shards/a/b", owner: "me", ...times });
  assert.equal(shard.ttl, ttl - 3000);
  assert.deepEqual(more, []);
});

scenario("a shard's signal aborts one wind-down before its lock can expire", async ({ client, cluster }) => {
  cluster.renews = false;
  const signals = [];
  client.spread("feeds", ["a"], { ttl, windDown: 3000 }, (_, { signal }) => {
    signals.push(signal);
    return delay(ttl);
  });
  await delay(1000 + ttl - 3001);
  assert.equal(signals[0].aborted, false);
  await delay(1);
  assert.equal(signals[0].aborted, true);
});

scenario("a spare does not work, and reads only before it queues", async ({ client, cluster }) => {
  cluster.script = ["queue"];
  client.spread("feeds", SHARDS, stopsAfter(0));
  await delay(5000);
  assert.deepEqual([cluster.acquires.length, cluster.reads.map(({ at }) => at)], [1, [0]]);
});

scenario("a rejoin keeps the key, and reads linearizably after a second", async ({ client, cluster, warnings }) => {
  const work = stopsAfter(0);
  client.spread("feeds", SHARDS, work);
  await delay(2500);
  cluster.lose(cluster.membership);
  await delay(1200);
  const [first, second] = cluster.acquiresOf("workers/");
  assert.deepEqual(second.request.fields, first.request.fields);
  const reads = cluster.reads.map(({ at, stale }) => `${at}${stale ? " stale" : ""}`);
  assert.deepEqual(reads, ["0", "1000", "2000 stale", `${second.at + 1000}`]);
  assert.equal(work.starts.length, 4);
  assert.match(warnings.join("\n"), /^worker "feeds\/workers\/\w+": the membership was lost, joining again: .*$/);
});

scenario("an idle worker reads linearizably once per TTL", async ({ client, cluster }) => {
  client.spread("feeds", SHARDS, { ttl }, stopsAfter(0));
  await delay(25_500);
  const linearizable = cluster.reads.filter(({ stale }) => !stale).map(({ at }) => at);
  assert.deepEqual(linearizable, [0, 1000, 11_000, 21_000]);
  assert.equal(cluster.reads.length, 26);
});

scenario("a stale read cannot change the share, and delays a change by one TTL", async ({ client, cluster }) => {
  const work = stopsAfter(0);
  cluster.others = [{ owner: "other" }];
  client.spread("feeds", SHARDS, { ttl }, work);
  await delay(1500);
  cluster.staleOthers = [];
  await delay(3000);
  assert.equal(work.starts.length, 2);

  cluster.staleOthers = cluster.others;
  cluster.others = [{ owner: "other", expired: true }];
  await delay(ttl);
  assert.deepEqual(work.starts, [1000, 1000, 14_000, 14_000]);
});

scenario("running work keeps its shard until a successor waits", async ({ client, cluster, warnings }) => {
  const work = stopsAfter(0);
  client.spread("feeds", SHARDS, work);
  await delay(1500);
  cluster.others = [{ owner: "other" }];
  await delay(5000);
  assert.equal(work.running.length, 4);
  cluster.waiting = 1;
  await delay(1000);
  assert.equal(work.running.length, 2);
  await delay(5000);
  assert.deepEqual([cluster.acquires.length, cluster.releaseTimes], [5, [7000, 7000]]);
  assert.ok(cluster.reads.every(({ name, stale }) => !stale || name.includes("/groups/")));
  assert.deepEqual(warnings, []);
});

scenario("a worker that has lost its membership stops waiting, and hands over", async ({ client, cluster }) => {
  const work = stopsAfter(0);
  cluster.script = ["grant", "grant", "queue", "queue"];
  client.spread("feeds", ["a", "b"], work);
  await delay(1500);
  cluster.lose(cluster.membership);
  await delay(1000);
  assert.equal(cluster.acquiresOf("shards/b")[0].canceled, true);
  assert.deepEqual(work.running, ["a"]);
  cluster.waiting = 1;
  await delay(3000);
  assert.deepEqual([work.running, cluster.acquiresOf("shards/").length], [[], 2]);
});

for (const kind of ["UnavailableError", "LimitReachedError", "UnauthenticatedError"]) {
  scenario(`reads that fail with ${kind} keep the share, and warn once per TTL`, async (test) => {
    const { client, cluster, warnings } = test;
    const work = stopsAfter(0);
    cluster.others = [{ owner: "other" }];
    client.spread("feeds", SHARDS, { ttl }, work);
    await delay(1500);
    cluster.fault = () => new sema[kind]("failed");
    await delay(2.5 * ttl);
    assert.deepEqual([work.running.length, work.starts.length], [2, 2]);
    assert.deepEqual(warnings, Array(3).fill('worker "feeds": a read has failed, keeping the current shards: failed'));
  });
}

scenario("a handover ends at its first failed read", async ({ client, cluster }) => {
  const work = stopsAfter(0);
  client.spread("feeds", SHARDS, work);
  await delay(1500);
  const group = { holders: [{ owner: "other" }] };
  cluster.fault = (name) => (name.includes("/groups/") ? group : new sema.UnavailableError("failed"));
  await delay(1000);
  assert.equal(cluster.reads.filter(({ name }) => name.includes("/shards/")).length, 1);
  assert.equal(work.running.length, 4);
});

const notifications = {
  "a loss": (cluster) => cluster.lose(cluster.acquires[1]),
  "a revocation": (cluster) => cluster.revoke(cluster.acquires[1]),
  "its maximum hold time": (cluster) => cluster.revoke(cluster.acquires[1], "maximum"),
};
for (const [kind, notify] of Object.entries(notifications)) {
  for (const losesMembership of [false, true]) {
    const cause = losesMembership ? `${kind} and a lost membership` : kind;
    scenario(`work that hangs after ${cause} is never called twice, and warns once per TTL`, async (test) => {
      const { client, cluster, warnings } = test;
      const work = stopsAfter(3.5 * ttl);
      client.spread("feeds", ["a"], { ttl }, work);
      await delay(1500);
      notify(cluster);
      if (losesMembership) {
        cluster.script = Array(3).fill(new sema.UnavailableError("down")); // the share is empty for a few rounds
        cluster.lose(cluster.membership);
      }
      await delay(3.5 * ttl - 1);
      assert.deepEqual(work.starts, [1000]);
      assert.match(warnings[0], /^shard "feeds\/shards\/a": lock lost: /);
      await delay(2 * ttl);
      assert.equal(work.starts.length, 2);
      assert.equal(warnings.filter((warning) => warning === NOT_STOPPED).length, 3);
    });
  }
}

scenario("the warnings about hung work continue during a read that hangs", async ({ client, cluster, warnings }) => {
  client.spread("feeds", ["a"], { ttl: 1000 }, stopsAfter(5500));
  await delay(1500);
  cluster.fault = () => {};
  cluster.revoke();
  await delay(8000);
  assert.deepEqual(warnings.slice(1), Array(5).fill(NOT_STOPPED));
});

for (const [kind, work, ...expected] of [
  ["returns", () => {}],
  ["rejects", () => Promise.reject(new Error("down")), 'shard "feeds/shards/a": the work has failed: down'],
  ["throws", () => assert.fail("down"), 'shard "feeds/shards/a": the work has failed: down'],
]) {
  scenario(`work that ${kind} is repeated once per second`, async ({ client, cluster, warnings }) => {
    client.spread("feeds", ["a"], { ttl: 100 }, work);
    await delay(2500);
    assert.deepEqual(cluster.releaseTimes, [1000, 2000]);
    assert.deepEqual(warnings, [...expected, ...expected]);
  });
}

scenario("rejected credentials end a worker only if its membership has them", async ({ client, cluster, warnings }) => {
  const rejected = new sema.UnauthenticatedError("rejected");
  cluster.script = [rejected, "grant", rejected];
  await assert.rejects(client.spread("feeds", ["a"], assert.fail).done, sema.UnauthenticatedError);
  const work = stopsAfter(0);
  client.spread("feeds", ["a"], work);
  await delay(2500);
  assert.deepEqual(work.running, ["a"]);
  const ended = 'worker "feeds": the worker has ended: rejected';
  assert.deepEqual(warnings, [ended, 'shard "feeds/shards/a": retrying: rejected']);
});

for (const kind of ["DeniedError", "InvalidRequestError"]) {
  scenario(`a shard's ${kind} ends all work, and is logged once`, async ({ client, cluster, warnings }) => {
    const error = new sema[kind]("rejected");
    cluster.script = ["grant", "grant", error, error];
    const worker = client.spread("feeds", SHARDS, stopsAfter(3000));
    await delay(5000); // the test runner fails on an unhandled rejection
    assert.deepEqual(cluster.releaseTimes, [1000, 4000, 4000]);
    assert.deepEqual(warnings, ['worker "feeds": the worker has ended: rejected']);
    await worker.close();
    await assert.rejects(worker.done, sema[kind]);
  });
}

for (const target of ["worker", "client"]) {
  scenario(`closing the ${target} leaves the group at once, and each shard after its work`, async (test) => {
    const { client, cluster, warnings } = test;
    const works = { a: stopsAfter(100), b: stopsAfter(3000) };
    const worker = client.spread("feeds", ["a", "b"], (shard, lock) => works[shard](shard, lock));
    await delay(1500);
    await { worker, client }[target].close();
    await worker.done;
    assert.deepEqual(cluster.releaseTimes, [1500, 1600, 4500]);
    assert.ok(now() >= 4500 + RELEASE_TIME && now() <= 4500 + 2 * RELEASE_TIME);
    assert.deepEqual(warnings, []);
  });

  for (const [state, time] of Object.entries({ "has just joined": 100, "is reading": 1500 })) {
    scenario(`closing the ${target} ends a worker that ${state}`, async ({ client, cluster, warnings }) => {
      const worker = client.spread("feeds", SHARDS, assert.fail);
      cluster.fault = () => {}; // after the read that precedes the join
      await delay(time);
      await { worker, client }[target].close();
      await worker.done;
      assert.ok(now() <= time + 2 * RELEASE_TIME);
      assert.deepEqual([cluster.acquires.length, cluster.releaseTimes, warnings], [1, [time], []]);
    });
  }

  scenario(`closing the ${target} inside work does not wait for that work`, async ({ client }) => {
    const worker = client.spread("feeds", SHARDS, async () => {
      await delay(100);
      await { worker, client }[target].close();
    });
    await worker.done;
    assert.ok(now() <= 1100 + 3 * RELEASE_TIME);
  });
}

scenario(
  "close waits 20 s for all shards together, and the warnings continue",
  async ({ client, cluster, warnings }) => {
    const { close, done } = client.spread("feeds", SHARDS, { ttl }, stopsAfter(35_000));
    await delay(1500);
    await close();
    assert.equal(now(), 21_500);
    assert.match(warnings.join(), /has not stopped in time/);
    assert.ok(cluster.acquiresOf("shards/").every(({ canceled }) => !canceled));
    await done;
    assert.equal(now(), 36_500 + RELEASE_TIME);
    assert.equal(warnings.filter((warning) => warning === NOT_STOPPED).length, 3);
  },
);

scenario("the assignment of 1,000 shards to 100 workers yields, and a close ends it", async ({ client, cluster }) => {
  cluster.others = numbers(99).map((owner) => ({ owner }));
  const work = stopsAfter(0);
  client.spread("feeds", numbers(1000), work);
  await delay(1000);
  // Virtual time advances only between two turns of the event loop.
  let turns = 0;
  for (; work.running.length === 0; turns++) await delay(1);
  assert.ok(turns > 150, `the assignment took ${turns} turns`);
  assert.equal(work.running.length, 10);

  const closing = client.spread("other", numbers(1000), assert.fail);
  await delay(1010);
  await closing.close();
  assert.equal(cluster.acquires.length, 12);
});

const NO_PID = 999_999_999;
const HEALTHY = { owner: "healthy" };

/** Returns a member that last renewed `age` after its join. By default, its process has ended on this host. */
function memberOf({ age = 0, ...process } = {}) {
  const owner = `old#key${formatTag({ ...thisProcess(), pid: NO_PID, ...process })}`;
  return { owner, ttl, createdAt: new Date(0), updatedAt: new Date(age) };
}

function crashWarning({ owner }) {
  const event = "a worker on this host seems to have crashed soon after its start, joining after its TTL";
  return `worker "feeds": ${event}: "${owner}"`;
}

const otherNonce = thisProcess().nonce === "1" ? "2" : "1";
for (const [kind, crashed] of Object.entries({
  "whose process has ended": memberOf({ age: ttl - 1 }),
  "with its PID and another nonce": memberOf({ pid: process.pid, nonce: otherNonce }),
})) {
  scenario(`a worker waits at most one TTL for a young member ${kind}`, async ({ client, cluster, warnings }) => {
    cluster.others = [HEALTHY, crashed];
    client.spread("feeds", SHARDS, { ttl }, stopsAfter(0));
    await delay(2 * ttl);
    assert.equal(cluster.membership.at, ttl);
    assert.deepEqual(warnings, [crashWarning(crashed)]);
  });
}

for (const [kind, others] of Object.entries({
  "a member that crashed after a long life": [HEALTHY, memberOf({ age: ttl })],
  "a member on another host": [HEALTHY, memberOf({ host: "0" })],
  "a member whose process exists": [HEALTHY, memberOf({ pid: process.ppid })],
  "a member in its own process": [HEALTHY, memberOf({ pid: process.pid })],
  "a member without a tag": [HEALTHY, { ...memberOf(), owner: "old#key" }],
  "an expired member": [HEALTHY, { ...memberOf(), expired: true }],
  "a crashed member without a live one": [{ ...HEALTHY, expired: true }, memberOf()],
})) {
  scenario(`a worker does not wait for ${kind}`, async ({ client, cluster, warnings }) => {
    cluster.others = others;
    client.spread("feeds", SHARDS, { ttl }, stopsAfter(0));
    await delay(1);
    assert.deepEqual([cluster.acquireTimes, warnings], [[0], []]);
  });
}

for (const [kind, change] of Object.entries({
  "the crashed member expires": { others: [HEALTHY, { ...memberOf(), expired: true }] },
  "the member renews": { others: [HEALTHY, memberOf({ age: 1 })] },
  "no other member remains": { others: [memberOf()] },
  "a read fails": { fault: () => new sema.UnavailableError("failed") },
})) {
  scenario(`a worker that waits joins once ${kind}`, async ({ client, cluster }) => {
    cluster.others = [HEALTHY, memberOf()];
    client.spread("feeds", SHARDS, { ttl }, stopsAfter(0));
    await delay(2500);
    Object.assign(cluster, change);
    await delay(1000);
    assert.deepEqual(cluster.acquireTimes, [3000]);
    assert.deepEqual(
      cluster.reads.map(({ at, stale }) => !stale && at),
      [0, 1000, 2000, 3000],
    );
  });
}

for (const [kind, fault, joinedAt] of [
  ["fails", () => new sema.DeniedError("denied"), 0],
  ["hangs", () => {}, ttl],
]) {
  scenario(`a worker joins although its first read ${kind}`, async ({ client, cluster, warnings }) => {
    cluster.fault = fault;
    client.spread("feeds", SHARDS, { ttl }, assert.fail);
    await delay(joinedAt + 1);
    assert.deepEqual([cluster.acquireTimes, warnings], [[joinedAt], []]);
  });
}

for (const target of ["worker", "client"]) {
  for (const [state, fault] of Object.entries({ "a crashed member": undefined, "its first read": () => {} })) {
    scenario(`closing the ${target} at once ends a worker that waits for ${state}`, async ({ client, cluster }) => {
      Object.assign(cluster, { others: [HEALTHY, memberOf()], fault });
      const worker = client.spread("feeds", SHARDS, { ttl }, assert.fail);
      await delay(1500);
      const closed = { worker, client }[target].close();
      await worker.done;
      assert.deepEqual([now(), cluster.acquires], [1500, []]);
      await closed;
    });
  }

  scenario(`a worker replaces its alarm once per TTL, until the ${target} closes`, async ({ client, cluster }) => {
    const worker = client.spread("feeds", SHARDS, { ttl }, stopsAfter(0));
    await delay(2.5 * ttl);
    assert.deepEqual([...cluster.alarms.values()], [2 * ttl]);
    await { worker, client }[target].close();
    assert.equal(cluster.alarms.size, 0);
  });
}

const STILL_WAITING =
  'worker "feeds": still waiting for 2 of its shards, such as "feeds/shards/b", ' +
  'whose holder "other" has another list or hangs';

/** Returns the responses of a cluster whose group has no other member, and whose shards have these holders. */
const heldBy = (holders) => (name) => ({ holders: name.includes("/shards/") ? holders : [] });

for (const [options, patience] of [
  [{ ttl }, 3 * ttl],
  [{ ttl: 300 }, 3000],
  [{ ttl, atLeast: 5000 }, 3 * ttl + 5000],
]) {
  scenario(`a long wait for shards names a holder once per ${patience} ms`, async ({ client, cluster, warnings }) => {
    cluster.script = ["grant", "grant", "queue", "queue"];
    cluster.fault = heldBy([{ owner: "other" }]);
    client.spread("feeds", ["a", "c", "b"], options, stopsAfter(0));
    await delay(1000 + patience - 1);
    assert.deepEqual(warnings, []);
    await delay(patience);
    assert.deepEqual(warnings, [STILL_WAITING]);
    await delay(2);
    assert.deepEqual(warnings, [STILL_WAITING, STILL_WAITING]);
  });
}

for (const [kind, holders] of Object.entries({ no: [], "an expired": [{ owner: "other", expired: true }] })) {
  scenario(`a long wait for a shard with ${kind} holder causes no warning`, async ({ client, cluster, warnings }) => {
    cluster.script = ["grant", "queue"];
    cluster.fault = heldBy(holders);
    client.spread("feeds", ["a"], { ttl }, assert.fail);
    await delay(7 * ttl);
    assert.deepEqual(warnings, []);
    assert.equal(cluster.reads.filter(({ name }) => name.includes("/shards/")).length, 2);
  });
}
