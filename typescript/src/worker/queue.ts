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
import type { AcquireFields } from "../protocol.js";
import { Lane } from "./sync.js";

/** The number of waiters that may keep a connection open. Half are reserved for the first waiter of each name. */
const MAX_CONNECTED = 192;
/** The number of waiters for one name that may try concurrently. */
const MAX_TRYING = 256;
/** One permit of the largest limit. It also stands for a shared waiter, which has no limit. */
const MIN_FRACTION = 1 / 10_000;

/** One waiter, from its arrival in the local queue until it has the lock or gives up. */
export interface Ticket {
  readonly queue: Queue;
  readonly shared: boolean;
  /** The fraction of the permit limit that the waiter requests. */
  readonly fraction: number;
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
  /** Serializes the final requests of waiters whose time is up, so that they can share `refusal`. */
  readonly lastTry = new Lane(1);
  refusal: { modes: string; at: number; error: LockHeldError } | undefined;

  constructor(key: string) {
    this.key = key;
  }
}

export class Queues {
  readonly #queues = new Map<string, Queue>();
  /** The fraction of the permits that this process holds, for each queue key. */
  readonly #held = new Map<string, number>();
  #connected = 0;

  enter(fields: AcquireFields): Ticket {
    const { key, shared, fraction } = describe(fields);
    const queue = this.#queues.get(key) ?? new Queue(key);
    this.#queues.set(key, queue);
    const ticket = { queue, shared, fraction, connected: false, trying: false };
    queue.local.add(ticket);
    this.#admit(queue);
    return ticket;
  }

  /** Counts the permits of a lock as held (1) or no longer held (-1). */
  count(fields: AcquireFields, sign: 1 | -1): void {
    if (!fields.permits) return;
    const { key, fraction } = describe(fields);
    const held = (this.#held.get(key) ?? 0) + sign * fraction;
    if (held > MIN_FRACTION / 2) this.#held.set(key, held);
    else this.#held.delete(key);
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
    this.#admit(ticket.queue);
  }

  /** Records whether a waiter got the lock without waiting. */
  noteTry(ticket: Ticket, granted: boolean): void {
    ticket.trying = false;
    ticket.queue.tries = granted ? Math.min(ticket.queue.tries + 2, MAX_TRYING) : 0;
  }

  /** Removes a waiter. It may be called again. */
  leave(ticket: Ticket): void {
    const { queue } = ticket;
    if (!queue.local.delete(ticket) && !queue.admitted.delete(ticket)) return;
    if (ticket.connected) this.#connected--;
    queue.joining.delete(ticket);
    // Pending cancellations run first. Otherwise each waiter of a canceled crowd would connect before its own arrives.
    if (queue.local.size > 0) setImmediate(() => this.#admit(queue));
    else if (queue.admitted.size === 0) this.#queues.delete(queue.key);
  }

  #admit(queue: Queue): void {
    const { local, admitted, joining } = queue;
    for (const ticket of local) {
      const [earlier] = joining;
      if (admitted.size > 0 && this.#connected >= MAX_CONNECTED / 2) break;
      if (earlier && !(earlier.shared && ticket.shared)) break;
      local.delete(ticket);
      admitted.add(ticket);
      joining.add(ticket);
      this.connect(ticket);
      ticket.wake?.();
    }
    if (local.size === 0 || admitted.size > joining.size) return;
    let [used, count] = [this.#held.get(queue.key) ?? 0, 0];
    for (const { fraction } of admitted) used += fraction;
    for (const ticket of local) {
      used += ticket.fraction;
      if (used > 1 + MIN_FRACTION / 2 || ++count > MAX_TRYING || queue.tries === 0) return;
      if (ticket.trying) continue;
      queue.tries--;
      ticket.trying = true;
      ticket.wake?.();
    }
  }
}

function describe(fields: AcquireFields): { key: string; shared: boolean; fraction: number } {
  const parts = [fields, ...(fields.also ?? [])];
  const fractions = parts.map(({ permits = 1, weight = 1, shared }) => (shared ? MIN_FRACTION : weight / permits));
  const key = JSON.stringify(parts.map(({ name }) => name));
  return { key, shared: parts.every(({ shared }) => shared), fraction: Math.max(...fractions) };
}
