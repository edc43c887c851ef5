// Tests the run coordinator, alone and with the real node-cron. SEMA_LONG=1 runs ten periods instead of three.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import cron from "node-cron";
import { Client, ClientClosedError, InvalidRequestError } from "semanode";
import { startNode } from "semanode/testing";
import { startCluster } from "./cluster.js";
import { eventually, longTTL, startProgram, timeout, whenAvailable } from "./fixtures.js";
import { busy, failure, hang, mockNode } from "./mock.js";

const periods = process.env.SEMA_LONG ? 10 : 3;
/** How far the clock of each replica is behind. */
const skews = [0, 300, 600];

/** Schedules a task in this process for every second, and returns it with the errors that node-cron logs. */
function schedule(t, job, runCoordinator) {
  const errors = [];
  const logger = { info() {}, warn() {}, debug() {}, error: (message, error) => errors.push(error ?? message) };
  const options = { name: "job", distributed: true, distributedLease: longTTL, runCoordinator, logger };
  const task = cron.createTask("* * * * * *", job, { ...options, startTimeout: timeout });
  t.after(() => task.destroy());
  return { task, errors };
}

async function realClient(t) {
  const node = await startNode({ timeout });
  t.after(() => node.stop());
  return node.client();
}

describe("the run coordinator", { concurrency: true, timeout: 2 * timeout }, () => {
  // A stalled replica misses periods or reports errors. The test therefore waits for enough periods in which every
  // replica got a response, and requires exactly one run in those. No period at all may have two.
  test("runs a job once per period on three replicas, also after the running one and the leader die", async (t) => {
    const cluster = await startCluster(t);
    const client = new Client({ endpoints: cluster.endpoints });
    t.after(() => client.close());
    const events = [];
    const replicas = [];
    const count = (period, ...outcomes) =>
      events.filter((event) => event.period === period && outcomes.includes(event.outcome)).length;
    const seen = () => [...new Set(events.map(({ period }) => period))];
    const until = (condition) =>
      eventually(t, async () => {
        for (const period of seen()) assert.ok(count(period, "ran") <= 1, `period ${period} ran more than once`);
        for (const { child, exited } of replicas) if (child.exitCode !== null) await exited;
        return condition();
      });
    async function expectOneRunPerPeriod(live, after) {
      const decided = () => seen().filter((period) => period > after && count(period, "ran", "not-elected") === live);
      await until(() => decided().length >= periods);
      for (const period of decided()) assert.equal(count(period, "ran"), 1, `runs of period ${period}`);
    }

    for (const skew of skews) {
      const replica = startProgram(t, "replica.js", [skew], { SEMANODE_ENDPOINTS: cluster.endpoints.join() });
      replica.exited.catch(() => {}); // every replica is killed in the end
      createInterface(replica.child.stdout).on("line", (line) => {
        if (line.startsWith("{")) events.push({ ...JSON.parse(line), replica });
      });
      replicas.push(replica);
      await until(() => events.some((event) => event.replica === replica)); // staggers the starts
    }
    await expectOneRunPerPeriod(3, 0);

    for (const { child } of replicas) child.stdin.write("hang\n");
    const running = () => events.find((event) => event.outcome === "ran" && event.hang);
    await until(running);
    let leader;
    await until(async () => {
      leader = (await whenAvailable(t, () => client.status())).nodes.find((node) => node.leader);
      return leader;
    });
    running().replica.child.kill("SIGKILL");
    await Promise.all([cluster.kill(leader.id), assert.rejects(running().replica.exited, /SIGKILL/)]);
    // No replica's clock is ahead, so the dead one cannot have locked a later period.
    await expectOneRunPerPeriod(2, Date.now());

    // Even a replica that arrives only now repeats neither a finished run nor the interrupted one.
    const runs = events.filter(({ outcome }) => outcome === "ran");
    for (const { period } of runs) {
      const key = `job:${new Date(period).toISOString()}`;
      assert.equal(await whenAvailable(t, () => client.runCoordinator().shouldRun(key, longTTL)), false, key);
    }
    await until(() => true);
    const total = (outcome) => seen().reduce((sum, period) => sum + count(period, outcome), 0);
    const [ran, skipped, failed] = ["ran", "not-elected", "coordinator-error"].map(total);
    t.diagnostic(`${seen().length} periods: ${ran} runs, ${skipped} skipped, ${failed} errors`);
  });

  test("makes node-cron report an error if the cluster does not respond", async (t) => {
    const client = (await mockNode(t, { acquire: hang })).client();
    const job = t.mock.fn();
    const { task, errors } = schedule(t, job, client.runCoordinator());
    const skipped = new Promise((resolve) => task.once("execution:skipped", resolve));
    task.start();
    assert.equal((await skipped).reason, "coordinator-error");
    assert.match(errors[0].name, /^(Unavailable|OutcomeUnknown)Error$/);
    assert.equal(job.mock.callCount(), 0);
  });

  test("keeps no lock renewed after a background task has crashed", async (t) => {
    const client = await realClient(t);
    const path = fileURLToPath(new URL("programs/crashing-task.js", import.meta.url));
    const { task } = schedule(t, path, client.runCoordinator({ prefix: "app/" }));
    const failed = new Promise((resolve) => task.once("task:failed", resolve));
    await task.start();
    await failed;
    t.diagnostic("the task has crashed");
    await eventually(t, async () => {
      const locks = await whenAvailable(t, () => Array.fromAsync(client.list("app/job:")));
      return locks.length > 0 && locks.every(({ holders }) => holders[0].finished);
    });
  });

  test("leaves nothing in the cluster after the lease", async (t) => {
    const client = await realClient(t);
    await eventually(t, () => whenAvailable(t, () => client.runCoordinator().shouldRun("job", 0.5)));
    await eventually(t, async () => (await whenAvailable(t, () => Array.fromAsync(client.list()))).length === 0);
  });

  test("rejects names and leases that the cluster cannot honor", async (t) => {
    const client = await realClient(t);
    const { shouldRun } = client.runCoordinator();
    const keys = ["a\nb", "x".repeat(512), "\ud800", undefined].map((key) => [key, 1000]);
    const leases = [0, -1, Number.NaN, Infinity, undefined, null, "5", 8 * 86_400_000].map((lease) => ["job", lease]);
    for (const args of [...keys, ...leases]) {
      await assert.rejects(
        whenAvailable(t, () => shouldRun(...args)),
        InvalidRequestError,
        String(args),
      );
    }
    for (const options of [{ prefix: 1 }, { prefx: "a/" }, "a/"]) {
      assert.throws(() => client.runCoordinator(options), InvalidRequestError);
    }
    await client.close();
    await assert.rejects(shouldRun("job", 1000), ClientClosedError);
  });

  test("resolves with false for a busy lock, and rejects a denied request", async (t) => {
    const acquire = (body) => (body.name === "cron/busy" ? busy(body) : failure(403, "DENIED"));
    const { shouldRun } = (await mockNode(t, { acquire })).client().runCoordinator();
    assert.equal(await shouldRun("busy", 1000), false);
    await assert.rejects(shouldRun("denied", 1000), { name: "DeniedError" });
  });

  test("declares no nesting, and releases its lock although the client closes", async (t) => {
    const node = await mockNode(t);
    const client = node.client();
    const { shouldRun } = client.runCoordinator();
    assert.equal(await client.withLock("outer", { ttl: longTTL }, () => shouldRun("first", 1000)), true);
    assert.equal(await shouldRun("second", 1000), true);
    await client.withLock("cron/second", { ttl: longTTL, rejectNested: true }, () => {});
    assert.equal(await shouldRun("last", 1000), true);
    await client.close();
    await node.until(() => node.bodies("release").some(({ name }) => name === "cron/last"));
    assert.deepEqual(
      node.log.filter(({ headers }) => headers["sema-under"]),
      [],
    );
  });
});
