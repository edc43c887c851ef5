import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { startNode } from "semanode/testing";

const binary = process.env.SEMANODE || "semanode";
const scripts = mkdtempSync(join(tmpdir(), "semanode-scripts-"));
const data = mkdtempSync(join(tmpdir(), "semanode-data-"));
process.env.TMPDIR = data;
const limit = { timeout: 60_000 };

afterEach(() => assert.deepEqual(readdirSync(data), [], "a data directory was left behind"));
after(() => {
  for (const dir of [scripts, data]) rmSync(dir, { recursive: true });
});

function script(name, text) {
  const path = join(scripts, name);
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return path;
}

function setEnv(t, variables) {
  const saved = process.env;
  process.env = { ...saved, ...variables };
  t.after(() => {
    process.env = saved;
  });
}

/** Opens a connection to the node. Its `ended` resolves when the node closes it. */
async function connectTo(endpoint) {
  const [host, port] = endpoint.split(":");
  const socket = connect(Number(port), host).resume();
  await once(socket, "connect");
  return { ended: new Promise((resolve) => socket.on("error", resolve).on("close", resolve)) };
}

test("clients of one node share locks, and nodes are independent", limit, async () => {
  const nodes = await Promise.all([startNode(), startNode()]);
  try {
    await nodes[0].client().lock("job");
    assert.equal(await nodes[0].client().tryLock("job"), null);
    assert.notEqual(await nodes[1].client().tryLock("job"), null);
    assert.equal(readdirSync(data).length, 2);
  } finally {
    await Promise.all([nodes[0].stop(), nodes[0].stop(), nodes[1][Symbol.asyncDispose]()]);
  }
  assert.throws(() => nodes[0].client(), /stopped/);
});

test("the node and its clients ignore the settings of another cluster", limit, async (t) => {
  const missing = join(scripts, "missing");
  setEnv(t, { SEMANODE_TLS_CA: missing, SEMANODE_TOKEN_FILE: missing, SEMANODE_CONFIG: missing });
  const node = await startNode();
  await node
    .client()
    .withLock("job", async () => {})
    .finally(node.stop);
});

test("a node starts and stops under fake timers", limit, async (t) => {
  t.mock.timers.enable();
  await (await startNode()).stop();
});

test("the tokens of a new node exceed those of the previous one", limit, async () => {
  async function firstToken() {
    const node = await startNode();
    const token = node.client().withLock("job", (lock) => lock.token);
    return await token.finally(node.stop);
  }
  const earlier = await firstToken();
  const later = await firstToken();
  assert.ok(later > earlier, `token ${later} followed ${earlier}`);
});

test("a missing binary is reported with the fix", limit, async (t) => {
  setEnv(t, { SEMANODE: "", PATH: scripts });
  await assert.rejects(startNode(), /cannot find the semanode binary "semanode".*set \$SEMANODE/);
});

test("a failed start is reported with the node's message", limit, async () => {
  await assert.rejects(startNode({ flags: ["--no-such-flag"] }), /cannot start .*no-such-flag/);
  await assert.rejects(startNode({ timeout: Number.NaN }), RangeError);
});

test("a node that does not become ready is stopped", limit, async () => {
  await assert.rejects(startNode({ binary: script("silent", "exec sleep 600"), timeout: 50 }), /not ready after 50 ms/);
});

test("a port conflict is retried", limit, async () => {
  const failOnce = `mkdir "$0.failed" 2>/dev/null && echo "bind: address already in use" >&2 && exit 1`;
  await (await startNode({ binary: script("conflict", `${failOnce}\nexec "${binary}" "$@"`) })).stop();
});

for (const [how, end] of [
  ["ends without calling stop", (child) => child.stdin.end()],
  ["is killed with its process group", (child) => process.kill(-child.pid, "SIGKILL")],
]) {
  test(`the node is removed when the test process ${how}`, limit, async (t) => {
    const program = `import { startNode } from "semanode/testing";
      console.log((await startNode()).endpoints[0]);
      process.stdin.resume();`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", program], {
      cwd: new URL(".", import.meta.url),
      stdio: ["pipe", "pipe", "inherit"],
      detached: true,
    });
    t.after(() => child.kill());
    const [endpoint] = await once(child.stdout.setEncoding("utf8"), "data");
    const { ended } = await connectTo(endpoint.trim());
    end(child);
    await Promise.all([once(child, "exit"), ended]);
    while (readdirSync(data).length > 0) await sleep(10, undefined, { signal: t.signal });
  });
}
