// Workers that spread shards through a real node.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it, mock } from "node:test";
import { DeniedError } from "semanode";
import { startNode } from "semanode/testing";
import { binary, eventually, longTTL, shortTTL, startProgram, startProxy, timeout } from "./fixtures.js";

const numbers = (length) => Array.from({ length }, (_, i) => String(i));
const warnings = [];
mock.method(process, "emitWarning", (warning) => warnings.push(String(warning)));
const hasWarned = (pattern) => warnings.some((warning) => pattern.test(warning));

/** The workers of one name. It records each call that overlaps another for its shard, or has no higher token. */
class Fleet {
  violations = [];
  #running = new Set();
  #tokens = new Map();

  constructor(t, name) {
    this.t = t;
    this.name = name;
  }

  start(client, shards, options = { ttl: longTTL }) {
    const share = new Set();
    const { close, done } = client.spread(this.name, shards, options, async (shard, { token, signal }) => {
      if (this.#running.has(shard) || token <= this.#tokens.get(shard)) this.violations.push(shard);
      this.#tokens.set(shard, token);
      for (const set of [share, this.#running]) set.add(shard);
      if (!signal.aborted) await once(signal, "abort");
      for (const set of [share, this.#running]) set.delete(shard);
    });
    return { share, close, done };
  }

  /** Waits until the workers have shares of these sizes, in any order. */
  async awaitShares(workers, sizes) {
    const current = () => workers.map(({ share }) => share.size).sort();
    await eventually(this.t, () => current().join() === sizes.join());
    assert.deepEqual(this.violations, []);
  }
}

describe("spread", { concurrency: true, timeout }, () => {
  const dir = mkdtempSync(join(tmpdir(), "semanode-spread-"));
  const tokenFileOf = (name) => join(dir, `${name}.token`);
  let node;
  let secured;

  before(async () => {
    const identity = (name, limits) => {
      execFileSync(binary, ["token", "new", name, "--out", tokenFileOf(name)], { stdio: "pipe" });
      const token = readFileSync(tokenFileOf(name), "utf8").trim();
      const hash = createHash("sha256").update(token).digest("hex");
      return { name, tokens: [`sha256:${hash}`], limits };
    };
    const access = {
      identities: [
        identity("rate", { "requests-per-second": 8 }),
        identity("quota", { holds: 6 }),
        identity("no-read"),
        identity("no-shards"),
      ],
      rules: [
        { who: ["rate", "quota"], names: [""], rights: ["read", "acquire"] },
        { who: ["no-read"], names: [""], rights: ["acquire"] },
        { who: ["no-shards"], names: ["no-shards/workers/", "no-shards/groups/"], rights: ["read", "acquire"] },
      ],
    };
    const file = join(dir, "access.yaml");
    writeFileSync(file, JSON.stringify(access), { mode: 0o600 });
    [node, secured] = await Promise.all([startNode(), startNode({ flags: ["--access-file", file] })]);
  });
  after(async () => {
    await Promise.all([node?.stop(), secured?.stop()]);
    rmSync(dir, { recursive: true });
  });
  const clientOf = (identity) => secured.client({ tokenFile: tokenFileOf(identity) });
  const startWorker = (t, ...args) => startProgram(t, "spread.js", args, { SEMANODE_ENDPOINTS: node.endpoints.join() });

  it("keeps the shares even after a join and a close", async (t) => {
    const fleet = new Fleet(t, "even");
    const workers = [fleet.start(node.client(), numbers(13)), fleet.start(node.client(), numbers(13).reverse())];
    await fleet.awaitShares(workers, [6, 7]);
    workers.push(fleet.start(node.client({ owner: "é".repeat(128) }), numbers(13)));
    await fleet.awaitShares(workers, [4, 4, 5]);
    await workers[0].close();
    await fleet.awaitShares(workers, [0, 6, 7]);
  });

  it("serves a shard that only a new worker knows", async (t) => {
    const fleet = new Fleet(t, "canary");
    const old = fleet.start(node.client(), numbers(4));
    await fleet.awaitShares([old], [4]);
    const canary = fleet.start(node.client(), numbers(5));
    await fleet.awaitShares([old, canary], [1, 4]);
    await old.close();
    await fleet.awaitShares([canary], [5]);
  });

  it("takes over the shards of a worker that has crashed", async (t) => {
    const { child, exited, firstOutput } = startWorker(t, "crash", "3000", "stop", ...numbers(4));
    await firstOutput;
    const fleet = new Fleet(t, "crash");
    const survivor = fleet.start(node.client(), numbers(4));
    child.kill("SIGKILL");
    await assert.rejects(exited, /SIGKILL/);
    await fleet.awaitShares([survivor], [4]);
  });

  it("warns of a worker that crashed on this host soon after its start, and does not join", async (t) => {
    const client = node.client();
    const fleet = new Fleet(t, "restart");
    const healthy = fleet.start(client, numbers(4));
    await fleet.awaitShares([healthy], [4]);
    const { child, exited, firstOutput } = startWorker(t, "restart", String(longTTL), "stop", ...numbers(4));
    await firstOutput;
    child.kill("SIGKILL");
    await assert.rejects(exited, /SIGKILL/);

    const restarted = fleet.start(client, numbers(4));
    await eventually(t, () => hasWarned(/^worker "restart": a worker on this host seems to have crashed/));
    assert.equal((await Array.fromAsync(client.list("restart/workers/"))).length, 2);
    await restarted.close();
    await restarted.done;
  });

  it("warns repeatedly while the event loop is blocked, and stays in its group", async (t) => {
    const { child, exited } = startWorker(t, "blocked", "3000", "block", "a");
    let output = "";
    child.stderr.on("data", (text) => {
      output += text;
    });
    const warning = 'SemaWarning: worker "blocked": its event loop is blocked, which stops its shards\n';
    await eventually(t, () => output.split(warning).length > 2);
    assert.equal((await Array.fromAsync(node.client().list("blocked/workers/"))).length, 1);
    child.kill("SIGKILL");
    await assert.rejects(exited, /SIGKILL/);
  });

  it("names the holder of a shard that a worker with another list keeps", async (t) => {
    const fleet = new Fleet(t, "lists");
    const old = fleet.start(node.client({ owner: "old" }), ["a"]);
    await fleet.awaitShares([old], [1]);
    const canary = fleet.start(node.client(), ["a", "b"], { ttl: 3000 });
    await eventually(t, () => hasWarned(/still waiting for 1 .* "lists\/shards\/a", whose holder "old" has another/));
    await canary.close();
  });

  it("stops the work in an outage, and resumes afterwards", async (t) => {
    const proxy = await startProxy(t, node);
    const fleet = new Fleet(t, "outage");
    const options = { ttl: shortTTL, windDown: shortTTL / 2 };
    const worker = fleet.start(node.client({ endpoints: proxy.endpoints }), numbers(2), options);
    await fleet.awaitShares([worker], [2]);
    proxy.cut = true;
    await fleet.awaitShares([worker], [0]);
    proxy.cut = false;
    await fleet.awaitShares([worker], [2]);
  });

  for (const [mode, title] of [
    ["stop", "keeps the process alive until the worker is closed"],
    ["hang", "lets the process exit after the client is closed, although the work hangs"],
  ]) {
    it(title, { skip: process.platform === "win32" }, async (t) => {
      const { child, exited, firstOutput } = startWorker(t, mode, String(longTTL), mode, "a");
      await firstOutput;
      child.kill("SIGTERM");
      assert.match(await exited, /^closed$/m);
    });
  }

  it("runs 1,000 shards in one worker, and releases all of them", async (t) => {
    const client = node.client();
    const fleet = new Fleet(t, "large");
    const worker = fleet.start(client, numbers(1000));
    await fleet.awaitShares([worker], [1000]);
    await worker.close();
    await worker.done;
    await eventually(t, async () => (await Array.fromAsync(client.list("large/"))).length === 0);
    assert.equal(hasWarned(/MaxListeners/), false);
  });

  it("reaches even shares under a rate limit", async (t) => {
    const fleet = new Fleet(t, "rate");
    const workers = numbers(2).map(() => fleet.start(clientOf("rate"), numbers(40))); // each share exceeds the burst
    await fleet.awaitShares(workers, [20, 20]);
    assert.ok(hasWarned(/"rate.*requests per second/), "the limit was not reached");
  });

  it("serves the shards that fit into a quota, and the others once it has capacity", async (t) => {
    const client = clientOf("quota");
    const lock = await client.lock("other", { ttl: longTTL });
    const fleet = new Fleet(t, "quota");
    const worker = fleet.start(client, numbers(4));
    await eventually(t, () => hasWarned(/^shard "quota\/shards\/\d": retrying/));
    await fleet.awaitShares([worker], [3]);
    await lock.release();
    await fleet.awaitShares([worker], [4]);
  });

  for (const identity of ["no-read", "no-shards"]) {
    it(`ends with an error for the identity ${identity}, and leaves its group`, async (t) => {
      const { done } = new Fleet(t, identity).start(clientOf(identity), numbers(4));
      await assert.rejects(done, DeniedError);
      // The client may also warn that the undo of a canceled acquire was denied.
      const fromWorker = new RegExp(`^(spread|worker|shard) "${identity}`);
      assert.equal(warnings.filter((warning) => fromWorker.test(warning)).length, 1);
      const reader = clientOf("quota");
      await eventually(t, async () => (await Array.fromAsync(reader.list(`${identity}/`))).length === 0);
    });
  }
});
