// Replaces the worker thread, so that the rest of a client runs in virtual time. Import this module first.
import { EventEmitter } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import threads from "node:worker_threads";
import { NEVER, now } from "./virtual.js";

const { CommandWriter } = await import("../dist/esm/channel.js");
const { leaseTime } = await import("../dist/esm/clock.js");
const { packError, SemaError } = await import("../dist/esm/errors.js");
const { Lease } = await import("../dist/esm/lease.js");

export const RELEASE_TIME = 50;

let worker;
threads.Worker = class extends EventEmitter {
  constructor() {
    super();
    worker = this;
  }
  ref() {}
  unref() {}
};
syncBuiltinESMExports();

function post(...messages) {
  queueMicrotask(() => worker.emit("message", messages));
}

/** Serves all clients from now on. A lease lasts for one TTL, and ends without a notification. */
export class FakeThread {
  /** The results of the next acquires: an error, "queue" or "grant". Further acquires are granted. */
  script = [];
  acquires = [];
  releaseTimes = [];
  /** When each alarm that has not been canceled was set, by ID. */
  alarms = new Map();
  /** Whether leases last forever, as if they were renewed. */
  renews = false;
  /** Receives the fields of each read. It returns the response or an error, or nothing for a read that hangs. */
  onRead = () => {};
  #hangingReads = new Set();

  constructor() {
    CommandWriter.prototype.write = ({ cancel, id, operation }) => {
      if (cancel) this.#cancel(cancel);
      if (operation) this.#start(id, operation);
    };
  }

  get acquireTimes() {
    return this.acquires.map(({ at }) => at);
  }

  /** Revokes a lock, by default the latest. With the reason "maximum", its maximum hold time has passed instead. */
  revoke({ id, lease } = this.acquires.at(-1), reason = "revoked") {
    lease.cutOff(reason, 0);
    post(["cutoff", "", id]);
  }

  /** Ends a lock, as a forced release does. */
  lose({ id, lease }) {
    lease.end();
    post(["done", "", id]);
  }

  /** Fails the latest acquire, which must be waiting. */
  reject(error) {
    post(["failed", packError(error), this.acquires.at(-1).id]);
  }

  crash() {
    worker.emit("exit");
  }

  #start(id, { op, request, fields, time = RELEASE_TIME }) {
    if (op === "release" || op === "undo") this.releaseTimes.push(now());
    if (op === "acquire") this.#acquire(id, request);
    else if (op === "alarm") this.alarms.set(id, now());
    else if (op === "call") this.#read(id, fields);
    else setTimeout(() => post(["done", true, id]), Math.round(time));
  }

  #read(id, fields) {
    const result = this.onRead(fields);
    if (result instanceof Error) post(["failed", packError(result), id]);
    else if (result) post(["done", result, id]);
    else this.#hangingReads.add(id);
  }

  #acquire(id, request) {
    const acquire = { id, request, at: now(), canceled: false };
    const token = BigInt(this.acquires.push(acquire));
    const result = this.script.shift() ?? "grant";
    if (result instanceof Error) post(["failed", packError(result), id]);
    if (result !== "grant") return;
    acquire.lease = Lease.until(leaseTime() + (this.renews ? NEVER : request.ttl));
    const { buffer, byteOffset } = acquire.lease.cells;
    post(["slab", buffer], ["granted", { token, parts: [request.fields], offset: byteOffset }, id]);
  }

  /** Ends a read, a wait, a renewal or an alarm. */
  #cancel(id) {
    this.alarms.delete(id);
    if (this.#hangingReads.delete(id)) post(["failed", packError(new SemaError("canceled")), id]);
    const acquire = this.acquires.find((acquire) => acquire.id === id);
    if (!acquire) return;
    acquire.canceled = true;
    if (!acquire.lease) post(["failed", packError(new SemaError("canceled")), id]);
  }
}
