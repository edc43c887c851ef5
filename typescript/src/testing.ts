// A real one-node cluster for testing code that takes locks.
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { Client, type ClientOptions } from "./index.js";

export interface NodeOptions {
  /** The semanode binary. The default is `$SEMANODE`, or `semanode` in `$PATH`. */
  binary?: string;
  /** Further flags of `semanode serve`. */
  flags?: readonly string[];
  /** How long the node may take to become ready, in milliseconds. The default is 30,000. */
  timeout?: number;
}

export interface TestNode extends AsyncDisposable {
  /** The node's address, for `new Client` or `$SEMANODE_ENDPOINTS`. */
  readonly endpoints: string[];
  /** Returns a new client of this node, which ignores the SEMANODE_* variables. `stop` closes it. */
  client(options?: ClientOptions): Client;
  /** Closes the clients, stops the node and deletes its data. It is idempotent. */
  stop(): Promise<void>;
}

// The supervisor is a process that owns the node and its directory. It removes both when its standard input closes,
// which also happens if the test process is killed. It enforces the startup timeout too, because the test may use
// fake timers. The program is a string so that bundlers and coverage tools leave it intact.
const supervisor = `
const fs = require("node:fs");
const [timeout, binary, ...args] = process.argv.slice(1);
const dir = fs.mkdtempSync(require("node:path").join(require("node:os").tmpdir(), "semanode-test-"));
const node = require("node:child_process").spawn(binary, [...args, "--data-dir", dir]);
const stop = () => node.kill("SIGKILL");
const fail = (reason) => { process.stderr.write(reason + "\\n"); stop(); };
const timer = setTimeout(fail, Number(timeout), "not ready after " + timeout + " ms");
node.stdout.once("data", () => clearTimeout(timer));
for (const name of ["stdout", "stderr"]) {
  process[name].on("error", stop);
  node[name].on("data", (data) => process[name].write(data));
}
node.on("error", (error) => fail(error.message)).on("close", () => {
  fs.rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
  clearTimeout(timer);
  process.stdin.destroy();
});
process.stdin.on("close", stop).resume();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, stop);
`;

const maxLogLength = 8192;
const portAttempts = 5;

/**
 * Starts a one-node cluster on free loopback ports, with a temporary directory, and resolves when it is ready.
 * The node does not keep the process alive, and is removed when the process exits or is killed.
 */
export async function startNode(options: NodeOptions = {}): Promise<TestNode> {
  const { binary = process.env.SEMANODE || "semanode", flags = [], timeout = 30_000 } = options;
  const validTimeout = timeout > 0 && timeout < 2 ** 31;
  if (!validTimeout) throw new RangeError(`timeout must be 1 to 2^31-1 ms, not ${timeout}`);
  for (let attempt = 1; ; attempt++) {
    const raft = await freeAddress();
    const addresses = ["--grpc-addr", "127.0.0.1:0", "--raft-addr", raft, "--peers", `test=${raft}`];
    const fast = ["--election-timeout", "100ms"]; // A new node waits for four of these before it bootstraps.
    const command = [binary, "serve", "--id", "test", ...addresses, ...fast, ...flags];
    const started = await launch(timeout, command);
    if (!("log" in started)) return started;
    if (started.log.startsWith(`spawn ${binary} ENOENT`)) {
      throw new Error(
        `cannot find the semanode binary "${binary}": build it with "go build ./cmd/semanode" in Sema's checkout, ` +
          "then add it to $PATH or set $SEMANODE to its path",
      );
    }
    // Another process can take the Raft port before the node listens on it.
    const portTaken = /address already in use|Only one usage/.test(started.log);
    if (!portTaken || attempt === portAttempts) {
      const reason = started.log.trim() || "it exited without a message";
      throw new Error(`cannot start ${binary}: ${reason}`);
    }
  }
}

/** Calls `create` while the SEMANODE_* variables, which describe another cluster, are unset. */
function withoutSettings<T>(create: () => T): T {
  const settings = Object.entries(process.env).filter(([name]) => name.startsWith("SEMANODE_"));
  for (const [name] of settings) delete process.env[name];
  try {
    return create();
  } finally {
    Object.assign(process.env, Object.fromEntries(settings));
  }
}

async function freeAddress(): Promise<string> {
  const server = createServer().listen({ host: "127.0.0.1", port: 0, exclusive: true });
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return `127.0.0.1:${port}`;
}

/** Runs a command under a supervisor. It returns the ready node, or the end of the log if the command exits first. */
async function launch(timeout: number, command: string[]): Promise<TestNode | { log: string }> {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(SEMANODE_|OTEL_|NODE_|NOTIFY_SOCKET)/.test(name),
  );
  const child = spawn(process.execPath, ["-e", supervisor, "--", String(timeout), ...command], {
    env: Object.fromEntries(inherited),
    detached: true, // survives a signal to the test's process group
    windowsHide: true,
  });
  const closed = once(child, "close");
  let log = "";
  child.stderr.setEncoding("utf8").on("data", (text) => {
    log = (log + text).slice(-maxLogLength);
  });
  const ready = new Promise<string>((resolve) => {
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text) => {
      output = (output + text).slice(-maxLogLength);
      const address = /clients at (\S+),/.exec(output)?.[1];
      if (address) resolve(address);
    });
  });
  const address = await Promise.race([ready, closed]);
  if (typeof address !== "string") return { log };
  return testNode(child, address, closed);
}

/** Returns the handle of a node that is ready. `closed` resolves when its supervisor has exited. */
function testNode(child: ChildProcessWithoutNullStreams, address: string, closed: Promise<unknown>): TestNode {
  const handles = [child, child.stdin as Socket, child.stdout as Socket, child.stderr as Socket];
  for (const handle of handles) handle.unref();

  const clients: Client[] = [];
  let stopping: Promise<void> | undefined;
  async function stop(): Promise<void> {
    for (const handle of handles) handle.ref();
    try {
      await Promise.all(clients.map((client) => client.close()));
    } finally {
      child.stdin.destroy();
      await closed;
    }
  }
  function stopOnce(): Promise<void> {
    stopping ??= stop();
    return stopping;
  }
  return {
    endpoints: [address],
    client(options) {
      if (stopping) throw new Error("the test node is stopped");
      const client = withoutSettings(() => new Client({ endpoints: [address], ...options }));
      clients.push(client);
      return client;
    },
    stop: stopOnce,
    [Symbol.asyncDispose]: stopOnce,
  };
}
