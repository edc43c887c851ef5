// Fixtures for the tests with real nodes.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

export const binary = process.env.SEMANODE || "semanode";
const NODE = [process.execPath, "--unhandled-rejections=strict"];

/** Outlasts every test, so that expiry cannot hide a leaked lock. */
export const longTTL = 3_600_000;
/** For locks that must be renewed or must expire during a test. It tolerates a stall of 5 s. */
export const shortTTL = 9000;
/** For waits that must run out, and must leave time for a request before that. */
export const shortWait = 8000;
/** The time limit of a test. Only a failing test comes close to it. */
export const timeout = 120_000;

/** Polls until `condition` is true. */
export async function eventually(t, condition) {
  while (!(await condition())) await sleep(20, undefined, { signal: t.signal });
}

/** Returns the result of `call`, which it repeats while the cluster has no leader or responds too late. */
export async function whenAvailable(t, call) {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (t.signal.aborted || !["UnavailableError", "OutcomeUnknownError"].includes(error.name)) throw error;
    }
  }
}

/** Waits until a lock has these numbers of holders and waiters. */
export function awaitState(t, client, name, holding, waiting) {
  return eventually(t, async () => {
    const state = await whenAvailable(t, () => client.get(name));
    return state.holding === holding && state.waiting === waiting;
  });
}

/**
 * Starts a file in test/programs, which finds its cluster in the variables. `exited` rejects unless the program exits
 * with code 0. An unhandled rejection is fatal to the program. `runtime` is the command that runs the file.
 */
export function startProgram(t, file, args, variables, runtime = NODE) {
  const inherited = Object.entries(process.env).filter(([name]) => !/^(SEMANODE_|NODE_TEST_)/.test(name));
  const path = fileURLToPath(new URL(`programs/${file}`, import.meta.url));
  const [executable, ...flags] = runtime;
  const child = spawn(executable, [...flags, path, ...args], {
    env: { ...Object.fromEntries(inherited), ...variables },
  });
  t.after(() => child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (text) => {
      output += text;
    });
  }
  const exited = once(child, "close").then(([code, signal]) => {
    if (code !== 0) throw new Error(`${file} exited with ${code ?? signal}:\n${output}`);
    return output;
  });
  return { child, exited, firstOutput: Promise.race([once(child.stdout, "data"), exited.catch(() => {})]) };
}

/**
 * Starts a TCP proxy to a node. `peak` is the largest number of open connections, and `total` counts all connections.
 * While `cut` is set, the proxy drops all traffic. If `losesResponse` is set, the next response ends its connection.
 */
export async function startProxy(t, node) {
  const [host, port] = node.endpoints[0].split(":");
  const open = new Set();
  const proxy = { peak: 0, total: 0, cut: false, losesResponse: false };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host, port, noDelay: true });
    open.add(near);
    proxy.total++;
    proxy.peak = Math.max(proxy.peak, open.size);
    far.on("data", () => {
      if (proxy.losesResponse) near.destroy();
      proxy.losesResponse = false;
    });
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      from.on("data", (data) => proxy.cut || to.write(data));
      from.on("error", () => {}); // close follows
      from.on("close", () => {
        open.delete(near);
        to.destroySoon();
      });
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    // Clients may still be undoing acquires, so the proxy stays open without keeping the process alive.
    proxy.cut = false;
    server.unref();
  });
  return Object.assign(proxy, { endpoints: [`127.0.0.1:${server.address().port}`] });
}
