// The time for leases on simulated systems, in virtual time. Each simulated thread has its own copy of the modules.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { compileFunction } from "node:vm";

const hundredths = (seconds) => Math.floor(seconds * 100) / 100;
const BUN = { bun: "1" };
const DENO = { deno: "1" };

/** Bun and Deno have the uptime of sysinfo(2) on Linux, which is rounded up. */
const SYSTEMS = {
  "Node.js": { osUptime: hundredths, hasFile: true, margin: 0 },
  "Node.js under the permission model": { osUptime: hundredths, margin: 0 },
  "Node.js without the uptime file": { osUptime: Math.floor, margin: 1000, remedy: /read \/proc\/uptime$/ },
  Bun: { versions: BUN, osUptime: Math.ceil, hasFile: true, margin: 0 },
  "Bun in a container": { versions: BUN, osUptime: (seconds) => Math.ceil(seconds + 1e6), hasFile: true, margin: 0 },
  "Bun on macOS": { versions: BUN, platform: "darwin", osUptime: Math.floor, margin: 1000, remedy: /use Node\.js$/ },
  Deno: { versions: DENO, permission: "granted", osUptime: Math.ceil, hasFile: true, margin: 0 },
  "restricted Deno": {
    versions: DENO,
    permission: "prompt",
    osUptime: Math.ceil,
    hasFile: true,
    margin: 1000,
    remedy: /--allow-all$/,
  },
};

function boot(system) {
  return { platform: "linux", versions: {}, ...system, time: 100_000, suspended: 0, warnings: [] };
}

const compiled = new Map();

function compile(name, parameters) {
  if (!compiled.has(name)) {
    const source = readFileSync(new URL(`../dist/cjs/${name}`, import.meta.url), "utf8");
    compiled.set(name, compileFunction(source, parameters));
  }
  return compiled.get(name);
}

function startThread(machine, parent) {
  const { platform, versions, permission } = machine;
  const origin = versions.bun || versions.deno ? machine.time : 0;
  const sinceBoot = () => (machine.time + machine.suspended) / 1000;
  const globals = {
    process: {
      platform,
      versions,
      uptime: () => (machine.time - origin) / 1000,
      emitWarning: (message) => machine.warnings.push(message),
    },
    Deno: permission && { permissions: { querySync: () => ({ state: permission }) } },
    Atomics: {
      wait(_cells, _index, _value, duration) {
        machine.time += duration;
      },
    },
  };
  const modules = {
    "node:os": { uptime: () => machine.osUptime(sinceBoot()) },
    "node:perf_hooks": { performance: Object.create({ now: () => machine.time - origin }) },
    "node:worker_threads": { workerData: parent && { semanodeClockSource: parent.clockSource } },
    "node:fs": {
      readFileSync() {
        if (!machine.hasFile) throw new Error("cannot open the file");
        return `${hundredths(sinceBoot())} 1.00\n`;
      },
    },
  };
  const require = (name) => {
    if (modules[name]) return modules[name];
    modules[name] = {};
    const run = compile(name, ["require", "exports", ...Object.keys(globals)]);
    run(require, modules[name], ...Object.values(globals));
    return modules[name];
  };
  return Object.assign({}, ...["./uptime.js", "./clock.js", "./lease.js", "./arguments.js"].map(require));
}

for (const [name, system] of Object.entries(SYSTEMS)) {
  test(`a lease ends in time at every phase of the clock: ${name}`, () => {
    for (const phase of [0, 1, 9, 500, 991, 999]) {
      for (const passes of ["time", "suspended"]) {
        const machine = boot(system);
        const holder = startThread(machine);
        machine.time = 200_000 + phase;
        const worker = startThread(machine, holder);
        // These TTLs end their leases at different phases.
        for (let ttl = 5000; ttl < 6200; ttl += 50) {
          const deadline = worker.leaseTime() + worker.leaseDuration(ttl);
          assert.ok(holder.leaseTime() < deadline - ttl / 3, `no time to renew: phase ${phase}, TTL ${ttl}`);
          machine[passes] += 0.89 * ttl;
          assert.ok(holder.leaseTime() >= deadline, `still valid: phase ${phase}, TTL ${ttl}, ${passes}`);
        }
      }
    }
  });

  test(`only a coarse clock shortens a lease: ${name}`, () => {
    assert.equal(startThread(boot(system)).leaseDuration(30_000), 26_680 - system.margin);
  });

  test(`only a coarse clock restricts the TTL: ${name}`, () => {
    const machine = boot(system);
    const { acquireRequest } = startThread(machine);
    const acquire = (ttl, windDown) => acquireRequest("a", { ttl, windDown }, "", 0);
    acquire(5000);
    assert.deepEqual(machine.warnings, []);
    if (system.margin === 0) {
      acquire(10);
      assert.deepEqual(machine.warnings, []);
      return;
    }
    assert.throws(() => acquire(1146), { name: "InvalidRequestError", message: system.remedy });
    assert.throws(() => acquire(2000, 1000), { name: "InvalidRequestError" });
    acquire(6000, 2000);
    acquire(1147);
    assert.equal(machine.warnings.length, 1);
    assert.match(machine.warnings[0], /at least 7000 ms/);
    assert.match(machine.warnings[0], system.remedy);
  });
}

for (const name of ["Bun", "Bun in a container"]) {
  test(`a thread that cannot open the uptime file is not ahead, and detects a suspension: ${name}`, () => {
    const machine = boot(SYSTEMS[name]);
    const holder = startThread(machine);
    machine.hasFile = false;
    const worker = startThread(machine, holder);
    for (const suspended of [0, 1, 60_001, 120_999]) {
      machine.suspended = suspended;
      const lag = machine.time + suspended - worker.leaseTime();
      assert.ok(lag >= 0 && lag <= 2000, `${lag} ms behind`);
    }
  });
}
