// Leases in real Bun and Deno. $SEMA_BUN and $SEMA_DENO name the executables, and a runtime without one is skipped.
import { after, before, describe, it } from "node:test";
import { startNode } from "semanode/testing";
import { startProgram, timeout } from "./fixtures.js";

const { SEMA_BUN: bun, SEMA_DENO: deno } = process.env;
/** These turn off update checks and crash reports. */
const OFFLINE = { DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
/** The default of 5 s is too short for a busy machine. */
const BUN_TIMEOUT = [`--timeout=${timeout}`];
const DENO_FLAGS = ["--cached-only", "--no-lock", "--no-check", "--no-prompt"];
const SOME_PERMISSIONS = ["--allow-env", "--allow-net", "--allow-read", "--allow-sys", "--allow-run"];
const bestClock = process.platform === "linux" ? "file" : "coarse";

const runtimes = [
  { name: "Bun", executable: bun, flags: ["--no-install"], testFlags: BUN_TIMEOUT, clock: bestClock },
  { name: "Deno", executable: deno, flags: [...DENO_FLAGS, "--allow-all"], clock: bestClock },
  { name: "restricted Deno", executable: deno, flags: [...DENO_FLAGS, ...SOME_PERMISSIONS], clock: "coarse" },
];

describe("a lease", { concurrency: true, skip: !bun && !deno }, () => {
  let node;
  before(async () => {
    node = await startNode();
  });
  after(() => node?.stop());

  for (const { name, executable, flags, testFlags = [], clock } of runtimes) {
    const options = { timeout, skip: !executable };
    const start = (t, file, ...args) => {
      const variables = { ...OFFLINE, SEMANODE_ENDPOINTS: node.endpoints.join() };
      return startProgram(t, file, args, variables, [executable, "run", ...flags]);
    };

    // The tests of one runtime take turns, which limits the load.
    describe(`in ${name}`, { concurrency: 1 }, () => {
      it("passes its unit tests", options, async (t) => {
        await startProgram(t, "../lease.test.js", [], OFFLINE, [executable, "test", ...flags, ...testFlags]).exited;
      });

      it("has the same time in each thread", options, (t) => start(t, "thread-clocks.js", clock).exited);

      if (name === "Deno") {
        it("needs a substitute for process.uptime", options, (t) => start(t, "deno-uptime.js").exited);
      }

      it("has ended after a stop that outlasts the TTL", options, async (t) => {
        const { child, exited, firstOutput } = start(t, "stopped.js", name);
        await firstOutput;
        await node.client().withLock(name, { also: [1, 2, 3].map((i) => `${name}/${i}`) }, async () => {
          child.kill("SIGCONT");
          await exited;
        });
      });
    });
  }
});
