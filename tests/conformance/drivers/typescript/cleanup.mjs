// The work of a campaign or a worker with the block "graceful" or "failing".
import { once } from "node:events";
import clock from "./clock.cjs";

/** @typedef {(event: string, fields: object) => void} Emit */

/** Waits for the notification, and then cleans up until `release`. */
export class Cleanup {
  #id;
  #fails;
  #emit;
  #released = new AbortController();

  /**
   * Returns undefined if the command has no cleanup.
   * @param {{ id: string, block?: string }} command
   * @param {Emit} emit
   */
  static of({ id, block }, emit) {
    const isSelected = block === "graceful" || block === "failing";
    return isSelected ? new Cleanup(id, block === "failing", emit) : undefined;
  }

  /**
   * @param {string} id
   * @param {boolean} fails
   * @param {Emit} emit
   */
  constructor(id, fails, emit) {
    this.#id = id;
    this.#fails = fails;
    this.#emit = emit;
  }

  /** Ends all current and later cleanups. */
  release() {
    this.#released.abort();
  }

  /**
   * @param {string} shard is empty for a campaign
   * @param {{ token: bigint, signal: AbortSignal }} lock
   */
  async work(shard, { token, signal }) {
    const call = { id: this.#id, name: shard, token: String(token) };
    this.#emit("acquired", { ...call, at: clock.now() });
    await aborted(signal);
    this.#emit("stopping", call);
    await aborted(this.#released.signal);
    this.#emit("ended", { ...call, outcome: this.#fails ? "failed" : "canceled", at: clock.now() });
    if (this.#fails) throw new Error("the suite made this cleanup fail");
    signal.throwIfAborted(); // the client must not log the notification
  }
}

/** @param {AbortSignal} signal */
async function aborted(signal) {
  if (!signal.aborted) await once(signal, "abort");
}
