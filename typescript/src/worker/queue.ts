// The local queue, which decides when each waiter joins the cluster's queue.
//
// Waiters for one name join one at a time, because concurrent requests could arrive in any order. Only shared waiters
// that follow each other join concurrently, since they are granted together.
//
// Multi-locks share a local queue only if they list the same names in the same order. The cluster serves such requests
// in order too, so the local queue adds no dependency. If a multi-lock shared the queue of its first name, it could keep
// requests for that name out of the cluster while it waits for another name, whose holder may be one of them.

import type { LockHeldError } from "../errors.js";
import type { AcquireFields } from "../protocol.js";
import { Lane } from "./sync.js";

/** The number of waiters that may keep a connection open. Half are reserved for the first waiter of each name. */
const MAX_CONNECTED = 192;

/** One waiter, from its arrival in the local queue until it has the lock or gives up. */
export interface Ticket {
  readonly queue: Queue;
  readonly shared: boolean;
  /** The waiter may keep a connection open. Otherwise it has to poll. */
  connected: boolean;
  /** Called when the waiter is admitted. */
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
  /** Serializes the final requests of waiters whose time is up, so that they can share `refusal`. */
  readonly lastTry = new Lane(1);
  refusal: { modes: string; at: number; error: LockHeldError } | undefined;

  constructor(key: string) {
    this.key = key;
  }
}

export class Queues {
  readonly #queues = new Map<string, Queue>();
  #connected = 0;

  enter(fields: AcquireFields): Ticket {
    const parts = [fields, ...(fields.also ?? [])];
    const key = JSON.stringify(parts.map(({ name }) => name));
    const queue = this.#queues.get(key) ?? new Queue(key);
    this.#queues.set(key, queue);
    const ticket = { queue, shared: parts.every(({ shared }) => shared), connected: false };
    queue.local.add(ticket);
    this.#admit(queue);
    return ticket;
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
    this.#admit(ticket.queue);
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

  #admit({ local, admitted, joining }: Queue): void {
    for (const ticket of local) {
      if (admitted.size > 0 && this.#connected >= MAX_CONNECTED / 2) return;
      const [earlier] = joining;
      if (earlier && !(earlier.shared && ticket.shared)) return;
      local.delete(ticket);
      admitted.add(ticket);
      joining.add(ticket);
      this.connect(ticket);
      ticket.wake?.();
    }
  }
}
