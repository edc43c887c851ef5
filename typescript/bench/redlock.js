// Takes one measurement for `make bench` and prints it as JSON: this client against Sema, or redlock against Redis.
// Each task locks its own name in a loop, with automatic renewal and an empty block.
//
// Usage: node bench/redlock.js {sema,redis} HOST:PORT TASKS SECONDS WARMUP_CYCLES
//        node bench/redlock.js --version
//
// `.ci/setup redis` installs redlock and ioredis.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { homedir } from "node:os";
import { join } from "node:path";
import { Client } from "semanode";

const ttl = 30_000;

const tools = process.env.SEMA_TOOLS ?? join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "sema-ci");
const requireTool = createRequire(join(tools, "redlock", "index.js"));
const { Redis } = requireTool("ioredis");
const { default: Redlock } = requireTool("redlock");

/** Returns a function that acquires and releases a lock. */
function connect(service, address) {
  if (service === "sema") {
    const client = new Client({ endpoints: [address] });
    return (name) => client.withLock(name, { ttl }, async () => {});
  }
  const redlock = new Redlock([new Redis(`redis://${address}`)], { automaticExtensionThreshold: (2 * ttl) / 3 });
  return (name) => redlock.using([name], ttl, async () => {});
}

/** Runs `cycles` cycles in `tasks` loops, so that the JIT compiler optimizes them. */
async function warmUp(cycle, tasks, cycles) {
  let started = 0;
  async function loop(_, task) {
    while (started < cycles) {
      started++;
      await cycle(`bench/${task}`);
    }
  }
  await Promise.all(Array.from({ length: tasks }, loop));
}

/** Runs `tasks` loops of `cycle`. The CPU time covers all threads of this process. */
async function measure(cycle, tasks, seconds) {
  let cycles = 0;
  const start = performance.now();
  const startCPU = process.cpuUsage();
  const elapsed = () => (performance.now() - start) / 1000;
  async function loop(_, task) {
    do {
      await cycle(`bench/${task}`);
      cycles++;
    } while (elapsed() < seconds);
  }
  await Promise.all(Array.from({ length: tasks }, loop));
  const { user, system } = process.cpuUsage(startCPU);
  return { cycles_per_second: cycles / elapsed(), cpu_per_cycle: (user + system) / 1e6 / cycles };
}

const [service, address, ...numbers] = process.argv.slice(2);
const [tasks, seconds, warmup] = numbers.map(Number);
if (service === "--version") {
  const { version } = JSON.parse(readFileSync(join(tools, "redlock/node_modules/redlock/package.json"), "utf8"));
  console.log(`Node.js ${process.versions.node} with redlock ${version}`);
} else if (["sema", "redis"].includes(service) && tasks >= 1 && seconds > 0 && warmup >= 0) {
  const cycle = connect(service, address);
  await warmUp(cycle, tasks, warmup);
  console.log(JSON.stringify(await measure(cycle, tasks, seconds)));
} else {
  throw new RangeError("usage: node bench/redlock.js {sema,redis} HOST:PORT TASKS SECONDS WARMUP_CYCLES");
}
process.exit(0);
