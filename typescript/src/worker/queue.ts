// The local queue, which decides when each waiter joins the cluster's queue.
//
// Waiters for one name join one at a time, because concurrent requests could arrive in any order. Only shared waiters
// that follow each other join concurrently, since they are granted together.
//
// Free permits need no order. While none of a queue's waiters has a position in the cluster, those at its front that fit
// into the permit limit beside this process's holders try concurrently without waiting. One that is refused keeps its
// local position, and joins in its turn.
//
// Multi-locks share a local queue only if they list the same names in the same order. The cluster serves such requests
// in order too, so the local queue adds no dependency. If a multi-lock shared the queue of its first name, it could keep
// requests for that name out of the cluster while it waits for another name, whose holder may be one of them.

import type { LockHeldError } from "../errors.js";
import { partsOf } from "../parts.js";
import type { AcquireFields } from "../protocol.js";
import type { Part } from "../types.js";
import { Lane } from "./sync.js";

/** The number of waiters that may keep a connection open. Half are reserved for the first waiter of each name. */
const MAX_CONNECTED = 192;
/** The number of waiters for one name that may try concurrently. */
const MAX_TRYING = 256;
/** One permit of the largest limit. It also stands for a shared waiter, which has no limit. */
const MIN_FRACTION = 1 / 10_000;
/** Sums of fractions that differ by less than this are equal. */
const ROUNDING_ERROR = MIN_FRACTION / 2;

/** One waiter, from its arrival in the local queue until it has the lock or gives up. */
export interface Ticket {
  readonly queue: Queue;
  readonly shared: boolean;
  /** The fraction of the permit limit that the waiter requests. */
  readonly fraction: number;
  /** The waiter has left the local queue, and may join the cluster's. */
  admitted: boolean;
  /** The waiter may keep a connection open. Otherwise it has to poll. */
  connected: boolean;
  /** The waiter may try once without waiting, although it is not admitted. */
  trying: boolean;
  /** Called when the waiter is admitted, or may try. */
  wake?: () => void;
}

/** The waiters for one name, or for one list of names. */
class Queue {
  readonly key: string;
  readonly local = new Set<Ticket>();
  /** The waiters that may send requests. */
  readonly admitted = new Set<Ticket>();
  /** The admitted waiters whose position in the cluster's queue is not confirmed yet. */
  readonly joining = new Set<Ticket>();
  /** How many more tries may start. A refusal sets it to 0, and each grant without waiting adds 2. */
  tries = MAX_TRYING;
  /** The latest refusal of a last try, with the lock options and the time of that try. */
  refusal: { modes: string; at: number; error: LockHeldError } | undefined;
  #lastTry: Lane | undefined;

  constructor(key: string) {
    this.key = key;
  }

  /** Serializes the final requests of waiters whose time is up, so that they can share `refusal`. */
  get lastTry(): Lane {
    this.#lastTry ??= new Lane(1);
    return this.#lastTry;
  }
}

export class Queues {
  readonly #queues = new Map<string, Queue>();
  /** The fraction of the permits that this process holds, for each queue key. */
  readonly #held = new Map<string, number>();
  #connected = 0;

  enter(fields: AcquireFields): Ticket {
    const { key, shared, fraction } = describe(fields);
    const existing = this.#queues.get(key);
    const queue = existing ?? new Queue(key);
    const ticket = { queue, shared, fraction, admitted: false, connected: false, trying: false };
    if (existing) {
      queue.local.add(ticket);
      this.#advance(queue);
    } else {
      this.#queues.set(key, queue);
      this.#admit(ticket);
    }
    return ticket;
  }

  /** Counts the permits of a lock as held by this process, until `removeHolder`. */
  addHolder(fields: AcquireFields): void {
    if (!fields.permits) return;
    const { key, fraction } = describe(fields);
    this.#changeHeld(key, fraction);
  }

  removeHolder(fields: AcquireFields): void {
    if (!fields.permits) return;
    const { key, fraction } = describe(fields);
    this.#changeHeld(key, -fraction);
  }

  /** Reserves a connection if one is available, and reports whether the waiter has one. */
  connect(ticket: Ticket): boolean {
    if (!ticket.connected && this.#connected < MAX_CONNECTED) {
      ticket.connected = true;
      this.#connected++;
    }
    return ticket.connected;
  }

  /** Records that the waiter has a position in the cluster's queue. */
  confirm(ticket: Ticket): void {
    ticket.queue.joining.delete(ticket);
    ticket.queue.tries = 0;
    this.#advance(ticket.queue);
  }

  /** Records whether a waiter got the lock without waiting. */
  noteTry(ticket: Ticket, granted: boolean): void {
    ticket.trying = false;
    ticket.queue.tries = granted ? Math.min(ticket.queue.tries + 2, MAX_TRYING) : 0;
  }

  /** Removes a waiter. It may be called again. */
  leave(ticket: Ticket): void {
    const { queue } = ticket;
    const waiters = ticket.admitted ? queue.admitted : queue.local;
    if (!waiters.delete(ticket)) return;
    if (ticket.connected) this.#connected--;
    queue.joining.delete(ticket);
    // Pending cancellations run first. Otherwise each waiter of a canceled crowd would connect before its own arrives.
    if (queue.local.size > 0) setImmediate(() => this.#advance(queue));
    else if (queue.admitted.size === 0) this.#queues.delete(queue.key);
  }

  #changeHeld(key: string, change: number): void {
    const held = (this.#held.get(key) ?? 0) + change;
    if (held > ROUNDING_ERROR) this.#held.set(key, held);
    else this.#held.delete(key);
  }

  /** Admits the local waiters whose turn it is, and lets those behind them try for free permits. */
  #advance(queue: Queue): void {
    for (const ticket of queue.local) {
      if (!this.#mayAdmit(ticket)) break;
      queue.local.delete(ticket);
      this.#admit(ticket);
    }
    const anyHasPosition = queue.admitted.size > queue.joining.size;
    if (queue.local.size > 0 && !anyHasPosition) this.#startTries(queue);
  }

  #mayAdmit({ queue, shared }: Ticket): boolean {
    const onlyReservedConnectionsLeft = this.#connected >= MAX_CONNECTED / 2;
    if (queue.admitted.size > 0 && onlyReservedConnectionsLeft) return false;
    const [earlier] = queue.joining;
    if (!earlier) return true;
    return earlier.shared && shared;
  }

  #admit(ticket: Ticket): void {
    ticket.admitted = true;
    ticket.queue.admitted.add(ticket);
    ticket.queue.joining.add(ticket);
    this.connect(ticket);
    ticket.wake?.();
  }

  /** Wakes the waiters at the front that fit into the permit limit, together with the holders and admitted waiters. */
  #startTries(queue: Queue): void {
    let used = this.#held.get(queue.key) ?? 0;
    for (const { fraction } of queue.admitted) used += fraction;
    let count = 0;
    for (const ticket of queue.local) {
      used += ticket.fraction;
      count++;
      const fits = used <= 1 + ROUNDING_ERROR;
      if (!fits || count > MAX_TRYING || queue.tries === 0) return;
      if (ticket.trying) continue;
      queue.tries--;
      ticket.trying = true;
      ticket.wake?.();
    }
  }
}

/** Returns the key of a request's queue, whether all of its parts are shared, and the largest fraction of any part. */
function describe(fields: AcquireFields): { key: string; shared: boolean; fraction: number } {
  // A single name is the common case. Its key cannot equal the JSON of a list.
  if (!fields.also) return { key: `=${fields.name}`, shared: fields.shared === true, fraction: fractionOf(fields) };
  const parts = partsOf(fields);
  return {
    key: JSON.stringify(parts.map(({ name }) => name)),
    shared: parts.every(({ shared }) => shared),
    fraction: Math.max(...parts.map(fractionOf)),
  };
}

function fractionOf({ permits = 1, weight = 1, shared }: Part): number {
  return shared ? MIN_FRACTION : weight / permits;
}
