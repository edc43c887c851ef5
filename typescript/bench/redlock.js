// Compares this client on three nodes with redlock on one Redis server. Both servers flush every write to a
// temporary directory. Each task locks its own name in a loop, with automatic renewal and an empty block. Then each
// client holds 10,000 idle locks, and renews them every third of their TTL.
//
// Usage: node bench/redlock.js [SECONDS]
//
// SECONDS is the length of one measurement, 3 by default. $SEMANODE is the semanode binary, or else it is in $PATH.
// `.ci/setup redis` installs Redis, redlock and ioredis.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { cpus, homedir, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "semanode";

const rounds = 3;
const taskCounts = [1, 64];
const ttl = 30_000;
const idleLocks = 10_000;
const startTimeout = 30_000;

const duration = Number(process.argv[2] ?? 3) * 1000;
if (!(duration > 0)) throw new RangeError("usage: node bench/redlock.js [SECONDS]");

const tools = process.env.SEMA_TOOLS ?? join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "sema-ci");
const requireTool = createRequire(join(tools, "redlock", "index.js"));
const { Redis } = requireTool("ioredis");
const { default: Redlock } = requireTool("redlock");

const dir = mkdtempSync(join(tmpdir(), "semanode-bench-"));
const servers = [];
process.on("exit", () => {
  for (const server of servers) server.kill("SIGKILL");
  rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

async function freePorts(count) {
  const listeners = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(listeners.map((listener) => once(listener, "listening")));
  const ports = listeners.map((listener) => listener.address().port);
  await Promise.all(listeners.map((listener) => once(listener.close(), "close")));
  return ports;
}

/** Starts a server and resolves to the first match of `ready` in its output. */
function startServer(program, args, ready) {
  const server = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
  servers.push(server);
  return new Promise((resolve, reject) => {
    let output = "";
    const fail = () => reject(new Error(`${program} did not become ready:\n${output}`));
    setTimeout(fail, startTimeout).unref();
    server.on("error", reject).on("close", fail);
    for (const stream of [server.stdout, server.stderr]) {
      stream.on("data", (text) => {
        output += text;
        const match = ready.exec(output);
        if (match) resolve(match);
      });
    }
  });
}

async function startSema() {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const peers = addresses.map((address, i) => `n${i}=${address}`).join(",");
  const endpoints = await Promise.all(
    addresses.map(async (address, i) => {
      const args = ["serve", "--id", `n${i}`, "--data-dir", join(dir, `n${i}`), "--peers", peers];
      args.push("--raft-addr", address, "--grpc-addr", "127.0.0.1:0");
      return (await startServer(process.env.SEMANODE || "semanode", args, /clients at (\S+),/))[1];
    }),
  );
  // Start at a follower, as two out of three clients do.
  const { nodes } = await new Client({ endpoints }).status();
  nodes.sort((a, b) => Number(a.leader) - Number(b.leader));
  const client = new Client({ endpoints: nodes.map(({ grpcAddr }) => grpcAddr) });
  return {
    label: "Sema",
    cycle: (name, work = async () => {}) => client.withLock(name, { ttl }, work),
  };
}

async function startRedlock() {
  const [port] = await freePorts(1);
  const args = ["--bind", "127.0.0.1", "--port", String(port), "--dir", dir];
  args.push("--appendonly", "yes", "--appendfsync", "always", "--save", "");
  await startServer(join(tools, "redis", "bin", "redis-server"), args, /Ready to accept connections/);
  const redlock = new Redlock([new Redis(port, "127.0.0.1")], { automaticExtensionThreshold: (2 * ttl) / 3 });
  return { label: "redlock", cycle: (name, work = async () => {}) => redlock.using([name], ttl, work) };
}

/** Runs `tasks` loops of `cycle` for `length` milliseconds. The CPU time covers all threads of this process. */
async function measure(cycle, tasks, length) {
  const latencies = [];
  const start = performance.now();
  const startCPU = process.cpuUsage();
  async function loop(_, task) {
    for (let now = performance.now(); now - start < length; ) {
      const before = now;
      await cycle(`bench/${task}`);
      now = performance.now();
      latencies.push(now - before);
    }
  }
  await Promise.all(Array.from({ length: tasks }, loop));
  const { user, system } = process.cpuUsage(startCPU);
  return {
    rate: (latencies.length * 1000) / (performance.now() - start),
    p50: quantile(latencies, 0.5),
    p99: quantile(latencies, 0.99),
    cpu: (user + system) / latencies.length,
  };
}

/** Returns the fraction of a core that holding idle locks takes. The locks are acquired evenly over a renewal period. */
async function measureIdle(cycle) {
  const period = ttl / 3;
  const batches = 1000;
  let finish;
  const finished = new Promise((resolve) => {
    finish = resolve;
  });
  const holders = [];
  for (let batch = 0, start = performance.now(); batch < batches; batch++) {
    for (let i = 0; i < idleLocks / batches; i++) holders.push(cycle(`idle/${holders.length}`, () => finished));
    await sleep(Math.max(0, start + (period * (batch + 1)) / batches - performance.now()));
  }
  await sleep(period / 5);
  const start = performance.now();
  const startCPU = process.cpuUsage();
  await sleep(period);
  const { user, system } = process.cpuUsage(startCPU);
  const share = (user + system) / 1000 / (performance.now() - start);
  finish();
  await Promise.all(holders); // rejects if a lock was lost
  return share;
}

function quantile(values, q) {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * q)];
}

const systems = [await startSema(), await startRedlock()];
const cases = taskCounts.flatMap((tasks) => systems.map((system) => ({ ...system, tasks, results: [] })));
for (const { cycle, tasks } of cases) await measure(cycle, tasks, duration * 2); // warm up the JIT compiler
for (let round = 0; round < rounds; round++) {
  for (const { cycle, tasks, results } of cases) results.push(await measure(cycle, tasks, duration));
}

console.log(`Node.js ${process.versions.node}, ${cpus().length} × ${cpus()[0]?.model}, median of ${rounds} rounds\n`);
console.log("| Client | Tasks | Locks/s | × redlock | p50 / p99, ms | Client CPU per lock, µs |");
console.log("| --- | --- | --- | --- | --- | --- |");
for (const { label, tasks, results } of cases) {
  const peer = cases.findLast((other) => other.tasks === tasks);
  const median = (read, digits) => quantile(results.map(read), 0.5).toFixed(digits);
  const ratio = median(({ rate }, round) => rate / peer.results[round].rate, 2);
  const latency = `${median(({ p50 }) => p50, 1)} / ${median(({ p99 }) => p99, 1)}`;
  const cells = [label, tasks, median(({ rate }) => rate, 0), ratio, latency, median(({ cpu }) => cpu, 0)];
  console.log(`| ${cells.join(" | ")} |`);
}
console.log();
for (const { label, cycle } of systems) {
  console.log(
    `${label} holds ${idleLocks} idle locks with ${(100 * (await measureIdle(cycle))).toFixed(1)}% of a core`,
  );
}
process.exit(0);
