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
  "Node.js in a container": { osUptime: (seconds) => seconds + 1e6, hostLead: 1e6, hasFile: true, margin: 0 },
  "Node.js under an old lxcfs": {
    osUptime: Math.floor,
    file: Math.floor,
    hasFile: true,
    margin: 1000,
    remedy: /upgrade lxcfs/,
  },
  Bun: { versions: BUN, osUptime: Math.ceil, hasFile: true, margin: 0 },
  "Bun in a container": { versions: BUN, osUptime: (seconds) => Math.ceil(seconds + 1e6), hasFile: true, margin: 0 },
  "Bun under an old lxcfs": {
    versions: BUN,
    osUptime: Math.ceil,
    file: Math.floor,
    hasFile: true,
    margin: 1000,
    remedy: /upgrade lxcfs/,
  },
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
  return { platform: "linux", versions: {}, file: hundredths, ...system, time: 100_000, suspended: 0, warnings: [] };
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
      hrtime: () => [Math.floor(machine.time / 1000) + (machine.hostLead ?? 0), 0],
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
        return `${machine.file(sinceBoot())} 1.00\n`;
      },
    },
  };
  const require = (path) => {
    const name = path.replace(/^\.\.\//, "./");
    if (modules[name]) return modules[name];
    modules[name] = {};
    const run = compile(name, ["require", "exports", ...Object.keys(globals)]);
    run(require, modules[name], ...Object.values(globals));
    return modules[name];
  };
  const names = ["./uptime.js", "./clock.js", "./lease.js", "./arguments.js", "./worker/timeouts.js"];
  return Object.assign({}, ...names.map(require));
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
    acquire(1800);
    assert.equal(machine.warnings.length, 1);
    assert.match(machine.warnings[0], /may be lost early.*at least 7000 ms/);
    assert.match(machine.warnings[0], system.remedy);
    acquire(1147);
    acquire(2200, 1000);
    assert.equal(machine.warnings.length, 2);
    assert.match(machine.warnings[1], /1147 ms cannot be kept/);
  });

  test(`a renewal is due within the first half of the lease: ${name}`, () => {
    const { leaseDuration, renewalInterval } = startThread(boot(system));
    for (let ttl = 1150; ttl < 10_000; ttl += 50) {
      assert.ok(renewalInterval(ttl) <= leaseDuration(ttl) / 2, `TTL ${ttl}`);
      const isOrdinary = ttl >= 5000 || system.margin === 0;
      if (isOrdinary) assert.equal(renewalInterval(ttl), ttl / 3);
    }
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

test("Node.js in a container never adopts the host's uptime", () => {
  const machine = boot(SYSTEMS["Node.js in a container"]);
  const holder = startThread(machine);
  const worker = startThread(machine, holder);
  for (const hasFile of [true, false, true]) {
    machine.hasFile = hasFile;
    machine.time += 1005;
    for (const thread of [holder, worker]) {
      const lag = machine.time - thread.leaseTime();
      assert.ok(Math.abs(lag) <= 10, `${lag} ms behind`);
    }
  }
});

test("Node.js outside a container detects a suspension without opening the uptime file", () => {
  const machine = boot(SYSTEMS["Node.js"]);
  const holder = startThread(machine);
  machine.hasFile = false;
  machine.suspended = 60_000;
  assert.equal(holder.leaseTime(), machine.time + machine.suspended);
});
