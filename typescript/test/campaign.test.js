import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { FakeThread, RELEASE_TIME } from "./fake-thread.js";
import { delay, inVirtualTime, now } from "./virtual.js";

const sema = await import("../dist/esm/index.js");

const REVOKED = 'election "leader": the term has ended: lock "leader" was revoked (leadership lost)';

function scenario(name, body) {
  test(name, async (t) => {
    const warnings = [];
    t.mock.method(process, "emitWarning", (message) => warnings.push(message));
    const thread = new FakeThread();
    const client = new sema.Client({ endpoints: "127.0.0.1:1" });
    await inVirtualTime(async () => {
      await body({ client, thread, warnings });
      await client.close();
    })(t);
  });
}

/** Returns a leader that runs until its signal aborts, cleans up for `time`, and then throws `error`, if any. */
function stopsAfter(time, error) {
  return async ({ signal }) => {
    await once(signal, "abort");
    await delay(time);
    if (error) throw error;
  };
}

scenario("a leader that returns queues again once per second", async ({ client, thread, warnings }) => {
  client.campaign("leader", () => {});
  await delay(2500);
  assert.deepEqual(thread.acquireTimes, [0, 1000, 2000]);
  assert.deepEqual(thread.releaseTimes, [0, 1000, 2000]);
  assert.deepEqual(warnings, []);
});

for (const [kind, error] of Object.entries({
  "an ordinary error": new Error("database down"),
  "the AbortError of another signal": AbortSignal.abort().reason,
  "a DeniedError": new sema.DeniedError("another lock"),
  "a ClientClosedError": new sema.ClientClosedError("another client"),
  "a LockLostError": new sema.LockLostError("another lock"),
  "an object without toString": Object.create(null),
  undefined,
})) {
  scenario(`a leader that throws ${kind} warns and queues again`, async ({ client, thread, warnings }) => {
    client.campaign("leader", () => {
      throw error;
    });
    await delay(1500);
    assert.deepEqual(thread.releaseTimes, [0, 1000]);
    assert.equal(warnings.length, 2);
    assert.ok(warnings[0].includes(`function has failed: ${error?.message ?? ""}`), warnings[0]);
  });
}

for (const error of [Object.assign(new Error("canceled"), { name: "CanceledError" }), new AggregateError([])]) {
  scenario(`a loss that arrives as ${error.name} is reported as a loss`, async ({ client, thread, warnings }) => {
    const { isLeader } = client.campaign("leader", stopsAfter(0, error));
    await delay(100);
    thread.revoke();
    await delay(1000);
    assert.deepEqual(warnings, [REVOKED]);
    assert.equal(isLeader(), true);
  });
}

const stale = new sema.StaleTokenError("stale token");
for (const [kind, error] of Object.entries({ directly: stale, "as a cause": new Error("stale", { cause: stale }) })) {
  scenario(`a cleanup that reports a stale token ${kind} is logged`, async ({ client, warnings }) => {
    const election = client.campaign("leader", stopsAfter(10, error));
    await delay(100);
    await election.close();
    assert.equal(warnings.length, 1);
    assert.match(warnings[0], /function has failed: stale/);
  });
}

scenario("each loss is logged at once and only once, even if lead ignores it", async ({ client, thread, warnings }) => {
  client.campaign("leader", () => delay(5000));
  await delay(100);
  thread.revoke();
  await delay(1);
  assert.deepEqual(warnings, [REVOKED]);
  await delay(6000);
  assert.equal(thread.acquires.length, 2);
  assert.deepEqual(warnings, [REVOKED]);
  thread.revoke();
  await delay(1);
  assert.deepEqual(warnings, [REVOKED, REVOKED]);
});

scenario("the release and the next term wait until lead has ended", async ({ client, thread }) => {
  client.campaign("leader", stopsAfter(5000));
  await delay(100);
  thread.revoke();
  await delay(6000);
  assert.deepEqual(thread.releaseTimes, [5100]);
  assert.deepEqual(thread.acquireTimes, [0, 5100 + RELEASE_TIME]);
});

scenario("isLeader is false once the lease has ended, without a notification", async ({ client }) => {
  const { isLeader } = client.campaign("leader", { ttl: 10_000, windDown: 3000 }, () => delay(60_000));
  assert.equal(isLeader(), false);
  await delay(6999);
  assert.equal(isLeader(), true);
  await delay(1);
  assert.equal(isLeader(), false);
});

scenario("isLeader is false during the release", async ({ client }) => {
  const { isLeader } = client.campaign("leader", () => {});
  await delay(RELEASE_TIME / 2);
  assert.equal(isLeader(), false);
});

scenario("close renews the lock until lead has ended, and waits for the release", async ({ client, thread }) => {
  const election = client.campaign("leader", stopsAfter(3000));
  const other = await client.lock("other");
  await delay(100);
  const closed = election.close();
  assert.equal(election.isLeader(), false);
  await delay(2999);
  assert.equal(thread.acquires[0].canceled, false);
  await closed;
  assert.deepEqual(thread.releaseTimes, [3100]);
  assert.equal(now(), 3100 + RELEASE_TIME);
  other.check();
  await client.lock("later");
});

for (const target of ["election", "client"]) {
  for (const [state, result, lead, ...expected] of [
    ["waiting", "queue", assert.fail],
    ["pausing", "grant", () => {}],
    ["leading", "grant", stopsAfter(0)],
    [
      "leading, and whose cleanup fails",
      "grant",
      stopsAfter(0, new Error("cleanup")),
      `election "leader": the leader's function has failed: cleanup`,
    ],
  ]) {
    scenario(`closing the ${target} ends a candidate that is ${state}`, async ({ client, thread, warnings }) => {
      thread.script = [result];
      const election = client.campaign("leader", lead);
      await delay(100);
      await { election, client }[target].close();
      await election.done;
      assert.ok(now() <= 100 + 2 * RELEASE_TIME);
      assert.deepEqual(thread.acquireTimes, [0]);
      assert.equal(thread.acquires[0].canceled, true);
      assert.deepEqual(warnings, expected);
    });
  }

  scenario(`closing the ${target} inside lead does not wait for lead`, async ({ client, thread }) => {
    const election = client.campaign("leader", async () => {
      await delay(100);
      await { election, client }[target].close();
    });
    await election.done;
    assert.ok(thread.releaseTimes[0] <= 100 + RELEASE_TIME);
  });
}

scenario("a close that crosses the grant leaves no leader and no lock", async ({ client, thread, warnings }) => {
  for (let microtasks = 0; microtasks < 10; microtasks++) {
    const election = client.campaign("leader", stopsAfter(0));
    for (let i = 0; i < microtasks; i++) await null;
    await election.close();
    assert.equal(thread.releaseTimes.length, thread.acquires.length);
  }
  assert.deepEqual(warnings, []);
});

for (const order of [
  ["loss", "close"],
  ["close", "loss"],
]) {
  scenario(`a ${order.join(" and then a ")} do not cut the cleanup short`, async ({ client, thread }) => {
    const { close, done } = client.campaign("leader", stopsAfter(3000));
    const events = { close, loss: () => thread.revoke() };
    for (const event of order) {
      await delay(100);
      events[event]();
    }
    await done;
    assert.deepEqual(thread.releaseTimes, [3100]);
  });
}

scenario("close waits at most 20 s, and leaves the lock with the leader", async ({ client, thread, warnings }) => {
  const election = client.campaign("leader", stopsAfter(25_000));
  await delay(100);
  await election.close();
  assert.equal(now(), 20_100);
  assert.match(warnings.join(), /has not stopped in time/);
  assert.equal(thread.acquires[0].canceled, false);
  await election.done;
  assert.deepEqual(thread.releaseTimes, [25_100]);
});

for (const name of ["InvalidRequestError", "DeniedError", "UnauthenticatedError"]) {
  scenario(`${name} ends a campaign without an unhandled rejection`, async ({ client, thread, warnings }) => {
    thread.script = [new sema[name]("rejected")];
    const election = client.campaign("leader", assert.fail);
    await delay(5000); // the test runner fails on an unhandled rejection
    assert.deepEqual(warnings, ['election "leader": the campaign has ended: rejected']);
    await election.close();
    await assert.rejects(election.done, sema[name]);
  });
}

for (const name of ["Unavailable", "OutcomeUnknown", "LimitReached", "Upgrading", "LockLost", "Unauthenticated"]) {
  scenario(`a former leader retries after ${name}Error`, async ({ client, thread, warnings }) => {
    thread.script = ["grant", new sema[`${name}Error`]("rejected")];
    client.campaign("leader", () => {});
    await delay(2500);
    assert.deepEqual(thread.acquireTimes, [0, 1000, 2000]);
    assert.deepEqual(warnings, ['election "leader": retrying: rejected']);
  });
}

scenario("rejected credentials end a standby's campaign in its first 15 s", async ({ client, thread }) => {
  thread.script = ["queue"];
  const { done } = client.campaign("leader", assert.fail);
  await delay(14_999);
  thread.reject(new sema.UnauthenticatedError("rejected"));
  await delay(2000);
  assert.deepEqual(thread.acquireTimes, [0]);
  await assert.rejects(done, sema.UnauthenticatedError);
});

scenario("a standby outlasts rejected credentials after 15 s", async ({ client, thread, warnings }) => {
  const rejected = new sema.UnauthenticatedError("rejected");
  thread.script = ["queue", rejected];
  const { isLeader } = client.campaign("leader", stopsAfter(0));
  await delay(15_000);
  thread.reject(rejected);
  await delay(1500);
  assert.equal(isLeader(), true);
  assert.deepEqual(warnings, Array(2).fill('election "leader": retrying: rejected'));
});

scenario("a campaign continues after a failure of the worker thread", async ({ client, thread }) => {
  const { isLeader } = client.campaign("leader", stopsAfter(0));
  await delay(100);
  thread.crash();
  assert.equal(isLeader(), false);
  await delay(1000);
  assert.equal(isLeader(), true);
});

scenario("a campaign does not inherit the locks of its caller", async ({ client, thread }) => {
  await client.withLock("startup", async () => {
    client.campaign("leader", () => client.lock("inner"));
    await delay(100);
  });
  const declared = thread.acquires.map(({ request }) => request.under);
  assert.deepEqual(declared, ["", "", "2:leader"]);
});

scenario("campaign rejects invalid arguments at once", async ({ client }) => {
  const lead = () => {};
  const options = [{ wait: 1 }, { permits: 2 }, { shared: true }, { signal: AbortSignal.abort() }, { ttl: 0 }];
  const cases = [[], [lead, {}], [function* () {}], ...options.map((option) => [option, lead])];
  for (const args of cases) assert.throws(() => client.campaign("leader", ...args), sema.InvalidRequestError);
});
