// The conformance driver for the TypeScript client. Usage: main.mjs PATH-OF-INDEX.JS
import { createInterface } from "node:readline";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { Cleanup } from "./cleanup.mjs";
import clock from "./clock.cjs";
import { spread } from "./spread.mjs";

const packageURL = pathToFileURL(process.argv[2]);
// The package binds its clock functions when it loads, so it has to load after clock.cjs.
/** @type {typeof import("../../../../typescript/dist/index.js")} */
const semanode = await import(packageURL.href);

/**
 * @typedef {InstanceType<typeof semanode.Client>} Client
 * @typedef {import("../../../../typescript/dist/index.js").Lock} Lock
 * @typedef {{ token?: string, tokenFile?: string }} Tokens
 * @typedef {{ endpoints: string[], ca?: string, cert?: string, serverName?: string } & Tokens} ClientOptions
 * @typedef {object} Acquire The fields of an acquire command. Durations are in microseconds.
 * @property {string} id
 * @property {string} name
 * @property {string} owner
 * @property {number} ttl
 * @property {number} [wait]
 * @property {number} [permits]
 * @property {number} [atLeast]
 * @property {number} [atMost]
 * @property {number} [windDown]
 * @property {number} [checkEvery]
 * @property {{ name: string, permits?: number }[]} [also]
 * @property {"signal" | "background" | "graceful" | "reentering" | "detaching" | "ignoring" | "failing"} [block]
 */

const FEATURES = [
  "in-process",
  "cancel",
  "slew",
  "copy",
  "cutoff",
  "multi",
  "burst",
  "ordered",
  "prompt-loss",
  "blocks",
  "watch",
  "ping",
  "wind-down",
  "tls",
  "access-token",
  "jwt",
  "cleanup",
  "campaign",
  "spread",
  "handover",
];
/** Milliseconds between two checks of a held lock, by default. */
const CHECK_INTERVAL = 10;
/** Milliseconds for which the last read of a watch waits before the watch is closed. */
const READ_TIME = 100;
/** Milliseconds for which the event loop is blocked before a cancellation, so that a grant can arrive unprocessed. */
const BUSY_BEFORE_CANCEL = 5;

/**
 * @param {string} event
 * @param {object} fields
 */
function emit(event, fields) {
  console.log(JSON.stringify({ event, ...fields }));
}

/** @param {number} duration in milliseconds */
function blockEventLoop(duration) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, duration);
}

/** @param {number | undefined} micros */
function milliseconds(micros) {
  return micros === undefined ? undefined : micros / 1000;
}

/**
 * The two ways to read the state of a signal. Each throws if the signal has aborted. Blocks use them in turn.
 * @type {((signal: AbortSignal) => void)[]}
 */
const signalChecks = [
  (signal) => signal.throwIfAborted(),
  (signal) => {
    if (signal.aborted) throw signal.reason;
  },
];
let signalBlocks = 0;

/**
 * Returns a function that checks a lock by its signal, in another way than for the previous block.
 * @param {AbortSignal} signal
 */
function nextSignalCheck(signal) {
  const check = signalChecks[signalBlocks % signalChecks.length];
  signalBlocks++;
  return () => check(signal);
}

/**
 * Resolves when a block's next check is due.
 * @param {Acquire} command
 */
async function pauseBetweenChecks({ block, checkEvery }) {
  if (block === "signal") {
    await setImmediate();
    blockEventLoop(CHECK_INTERVAL); // after a pause, the check then runs before any message from the client
  } else {
    await sleep(milliseconds(checkEvery) ?? CHECK_INTERVAL);
  }
}

/**
 * Waits for a lock under itself, and resolves when the client rejects that.
 * @param {Client} client
 * @param {string} name
 */
async function reenter(client, name) {
  try {
    await client.withLock(name, { rejectNested: true }, () => {});
  } catch (error) {
    if (error instanceof semanode.InvalidRequestError && error.lockName === name) return;
    throw error;
  }
  throw new Error("the lock was granted within itself");
}

/**
 * Watches all locks, closes the watch during a read, and waits for both.
 * @param {Client} client
 * @param {string | undefined} until The name of a lock that ends the watch instead.
 */
async function watch(client, until) {
  const changes = client.watch();
  /** @type {Promise<unknown> | undefined} */
  let closed;
  for await (const { synced, semaphores } of changes) {
    if (semaphores.some(({ name }) => name === until)) return;
    if (synced && !until) closed = sleep(READ_TIME).then(() => changes.return());
  }
  await closed;
}

/**
 * Renews or releases a lock by its token, and resolves with whether the lock was held.
 * @param {Client} client
 * @param {{ op: string, name: string, token: string }} command
 */
async function useToken(client, { op, name, token }) {
  if (op === "release-token") return await client.releaseToken(name, BigInt(token));
  try {
    await client.touchToken(name, BigInt(token));
    return true;
  } catch (error) {
    if (error instanceof semanode.NotHeldError) return false;
    throw error;
  }
}

/** Runs one acquire and its block with `withLock`, and reports them to the suite. */
class Acquisition {
  #controller = new AbortController();
  #leave = false;
  #confirmed = 0;
  #left = 0;
  /** @type {Promise<void> | undefined} */
  #background;

  /**
   * @param {Client} client
   * @param {Acquire} command
   */
  async run(client, command) {
    const { id, name, owner, ttl, wait, permits, atLeast, atMost, windDown, also } = command;
    const options = {
      owner,
      permits,
      also,
      ttl: milliseconds(ttl),
      wait: milliseconds(wait),
      atLeast: milliseconds(atLeast),
      atMost: milliseconds(atMost),
      windDown: milliseconds(windDown),
      signal: this.#controller.signal,
    };
    const running =
      command.block === "detaching"
        ? this.#detach(id, client.lock(name, options))
        : client.withLock(name, options, (lock) => this.#block(client, command, lock));
    const result = await running.then(
      () => ({ outcome: "released" }),
      (error) => ({ outcome: this.#outcome(error), reason: error.reason, error: String(error) }),
    );
    await this.#background;
    emit("ended", { id, confirmed: this.#confirmed, at: this.#left, ...result });
  }

  release() {
    this.#leave = true;
  }

  cancel() {
    blockEventLoop(BUSY_BEFORE_CANCEL);
    this.#controller.abort();
    this.release();
  }

  /**
   * @param {string} id
   * @param {Promise<import("../../../../typescript/dist/index.js").DetachableLock>} acquiring
   */
  async #detach(id, acquiring) {
    const lock = await acquiring;
    emit("acquired", { id, token: String(lock.token), at: clock.now() });
    await lock.detach();
    await lock.release(); // as the end of a scope would. It must do nothing.
  }

  /**
   * @param {Client} client
   * @param {Acquire} command
   * @param {Lock} lock
   */
  async #block(client, command, lock) {
    const { id, name, block } = command;
    const { token, signal } = lock;
    if (block === "reentering") await reenter(client, name);
    if (block === "background") this.#background = this.#workInBackground(signal);
    const check = block === "signal" ? nextSignalCheck(signal) : lock.check;
    emit("acquired", { id, token: String(token), at: clock.now() });

    const notification = block === "graceful" ? "stopping" : "lost";
    const notify = () => emit(notification, { id });
    if (signal.aborted) {
      notify();
    } else {
      signal.addEventListener("abort", notify);
    }
    while (!this.#leave) {
      this.#confirm(check);
      await pauseBetweenChecks(command);
    }
    signal.removeEventListener("abort", notify); // the release aborts the signal too
    this.#left = clock.now();
  }

  /**
   * Records the time if the lock is still held.
   * @param {() => void} check
   */
  #confirm(check) {
    const now = clock.now(); // read first, so that a delay cannot make a correct client look late
    try {
      check();
      this.#confirmed = now;
    } catch (error) {
      if (!(error instanceof semanode.LockLostError)) throw error;
    }
  }

  /** @param {AbortSignal} signal */
  async #workInBackground(signal) {
    while (true) {
      const now = clock.now(); // read before the check, as in #confirm
      if (signal.aborted) return;
      this.#confirmed = now;
      await sleep(CHECK_INTERVAL);
    }
  }

  /** @param {unknown} error */
  #outcome(error) {
    if (error instanceof semanode.LockLostError) return "lost";
    if (error instanceof semanode.LockHeldError) return "busy";
    if (error instanceof semanode.UnavailableError || error instanceof semanode.OutcomeUnknownError) {
      return "unavailable";
    }
    return error === this.#controller.signal.reason ? "canceled" : "failed";
  }
}

/** Runs a campaign until SIGTERM, and reports each term to the suite. */
class Candidate {
  #mustFail = false;
  #ignoresSignal = false;

  /**
   * @param {Client} client
   * @param {Acquire} command
   * @param {Cleanup} [cleanup] replaces the leader's function
   */
  async run(client, { id, name, owner, ttl, windDown, block }, cleanup) {
    this.#ignoresSignal = block === "ignoring";
    const options = { owner, ttl: milliseconds(ttl), windDown: milliseconds(windDown) ?? 0 };
    const election = client.campaign(name, options, (lock) =>
      cleanup ? cleanup.work("", lock) : this.#lead(id, lock, options.windDown / 2),
    );
    process.once("SIGTERM", () => election.close());
    await election.done;
    process.exit(0); // the open standard input would keep the process alive
  }

  /** Makes the current or the next term throw. */
  release() {
    this.#mustFail = true;
  }

  /**
   * @param {string} id
   * @param {Lock} lock
   * @param {number} cleanupTime in milliseconds
   */
  async #lead(id, { token, signal }, cleanupTime) {
    emit("acquired", { id, token: String(token), at: clock.now() });
    let confirmed = 0;
    while (!this.#mustFail) {
      const now = clock.now(); // read first, so that a delay cannot make a correct client look late
      if (signal.aborted && !this.#ignoresSignal) {
        await sleep(cleanupTime);
        emit("ended", { id, outcome: "canceled", confirmed, at: clock.now() });
        throw new Error("canceled"); // like libraries that replace the signal's reason
      }
      confirmed = now;
      await sleep(CHECK_INTERVAL);
    }
    this.#mustFail = false;
    emit("ended", { id, outcome: "failed", confirmed, at: clock.now() });
    throw new Error("the suite made this term fail");
  }
}

/** @type {Record<string, { client: Client, options: ClientOptions }>} */
const clients = {};
/** @type {Record<string, Acquisition>} */
const acquisitions = {};
/** @type {Record<string, Candidate>} */
const candidates = {};
/** @type {Cleanup | undefined} */
let cleanup;

/**
 * @param {string} id
 * @param {ClientOptions} options
 */
function open(id, options) {
  clients[id] = { client: new semanode.Client(options), options };
}

async function shutDown() {
  const closing = Object.values(clients).map(({ client }) => client.close({ wait: Number.POSITIVE_INFINITY }));
  await Promise.all(closing);
  await setImmediate(); // reports the acquisitions that have just ended
  process.exit(0);
}

emit("ready", { features: FEATURES });
for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  switch (command.op) {
    case "open":
      open(command.client, {
        endpoints: command.endpoints,
        ca: command.ca,
        cert: command.cert,
        serverName: command.serverName,
        token: command.accessToken,
        tokenFile: command.tokenFile,
      });
      break;
    case "copy":
      open(command.client, clients[command.from].options); // a program copies a client by passing the same options
      break;
    case "acquire":
      acquisitions[command.id] = new Acquisition();
      void acquisitions[command.id].run(clients[command.client].client, command);
      break;
    case "campaign":
      cleanup = Cleanup.of(command, emit);
      candidates[command.id] = new Candidate();
      void candidates[command.id].run(clients[command.client].client, command, cleanup);
      break;
    case "spread":
      cleanup = Cleanup.of(command, emit);
      void spread(clients[command.client].client, command, emit, cleanup);
      break;
    case "release":
      (cleanup ?? candidates[command.id] ?? acquisitions[command.id]).release();
      break;
    case "cancel":
      acquisitions[command.id].cancel();
      break;
    case "touch-token":
    case "release-token": {
      const isHeld = await useToken(clients[command.client].client, command);
      emit("ended", { id: command.id, outcome: isHeld ? "released" : "lost" });
      break;
    }
    case "ping":
      emit("pong", {});
      break;
    case "slew":
      emit("slewed", { lag: clock.slew(command.ppm ?? 0) });
      break;
    case "watch":
      await watch(clients[command.client].client, command.name).then(
        () => emit("watched", {}),
        (error) => emit("watched", { error: String(error) }),
      );
      break;
    case "shutdown":
      if (cleanup) process.kill(process.pid, "SIGTERM");
      else void shutDown();
      break;
    default:
      throw new Error(`unsupported command ${command.op}`);
  }
}
process.exit(0); // do not wait for running blocks
