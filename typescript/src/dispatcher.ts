// Sends the operations of one client to the worker thread, and cancels or awaits them when the client closes.

import { onAbort } from "./abort.js";
import { ClientClosedError, type PackedError, unpackError } from "./errors.js";
import type { Operation, Outcome } from "./protocol.js";
import type { Settings } from "./settings.js";
import * as thread from "./thread.js";

interface Reply {
  outcome: Outcome;
  value: unknown;
}

export class Dispatcher {
  readonly #settings: string;
  readonly #usesDefaultCa: boolean;
  /** The IDs of the operations and watches that `cancelAll` cancels. */
  readonly cancelable = new Set<number>();
  /** The functions that `wake` calls. */
  readonly #sleepers = new Set<() => void>();
  /** The functions that end the running `sleep` calls. */
  readonly #interrupts = new Set<() => void>();
  /** The number of operations that have not replied yet. */
  #pending = 0;
  #attached = false;
  #closed = false;

  constructor(settings: Settings) {
    this.#settings = JSON.stringify(settings);
    this.#usesDefaultCa = !settings.ca && settings.endpoints.some(({ tls }) => tls);
  }

  get closed(): boolean {
    return this.#closed;
  }

  /** Runs an operation that `signal` and `cancelAll` cancel. `onUpdate` receives the replies after the first. */
  async call<T>(
    operation: Operation,
    signal: AbortSignal | undefined,
    id = thread.newId(),
    onUpdate?: thread.Receiver,
  ): Promise<T> {
    this.checkActive(signal);
    if (!this.#attached) thread.attach(this.#usesDefaultCa);
    this.#attached = true;
    const unsubscribe = signal && onAbort(signal, () => thread.cancel(id));
    this.cancelable.add(id);
    try {
      const reply = await new Promise<Reply>((resolve) => {
        this.#start(id, operation, (outcome, value) => resolve({ outcome, value }), undefined, onUpdate);
      });
      if (reply.outcome !== "failed") return reply.value as T;
      this.checkActive(signal);
      throw unpackError(reply.value as PackedError);
    } finally {
      unsubscribe?.();
      this.cancelable.delete(id);
    }
  }

  /** Starts an operation that cannot be canceled, even if the client is closed. `replaces` is dropped first. */
  send(operation: Operation, onReply: thread.Receiver, replaces?: number): void {
    this.#start(thread.newId(), operation, onReply, replaces);
  }

  /** Like `send`, for an operation without a result. */
  complete(operation: Operation, replaces?: number): Promise<unknown> {
    return new Promise((resolve) => this.send(operation, resolve, replaces));
  }

  /** Throws if the signal has aborted or the client is closed. */
  checkActive(signal: AbortSignal | undefined): void {
    if (signal?.aborted) throw signal.reason;
    if (this.#closed) throw new ClientClosedError("the client is closed");
  }

  /** Cancels the running calls, and rejects further ones. */
  cancelAll(): void {
    this.#closed = true;
    for (const id of this.cancelable) thread.cancel(id);
    for (const interrupt of this.#interrupts) interrupt();
    this.wake();
  }

  /** Waits for the remaining replies, closes the idle connections, and lets the worker thread exit. */
  async disconnect(): Promise<void> {
    do {
      await this.#until(() => this.#pending === 0);
      if (this.#attached) await this.complete({ op: "disconnect" });
    } while (this.#pending > 0); // a grant that crossed its cancellation is being undone
    if (this.#attached) thread.detach();
    this.#attached = false;
  }

  /**
   * Waits for a limited time until a condition holds. Call `wake` when it may have changed. The timer runs in the worker
   * thread, because the program may use fake timers.
   */
  async waitFor(condition: () => boolean, time: number): Promise<void> {
    if (condition()) return;
    const timer = thread.newId();
    let expired = false;
    thread.start(timer, this.#settings, { op: "sleep", time }, () => {
      expired = true;
      this.wake();
    });
    await this.#until(() => expired || condition());
    thread.drop(timer);
  }

  /**
   * Waits for a time, or until the signal aborts or the client closes. Unlike `waitFor`, it costs nothing for each reply,
   * so the candidates of 1,000 shards can sleep at once.
   */
  async sleep(time: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted || this.#closed) return;
    const { promise: finished, resolve } = Promise.withResolvers<void>();
    const finish = () => resolve();
    const timer = thread.newId();
    thread.start(timer, this.#settings, { op: "sleep", time }, finish);
    const unsubscribe = onAbort(signal, finish);
    this.#interrupts.add(finish);
    await finished;
    this.#interrupts.delete(finish);
    unsubscribe();
    thread.drop(timer);
  }

  /**
   * Makes the worker thread warn once per `interval` while the program's event loop is blocked for longer than that. It
   * returns when the signal aborts or the client closes.
   */
  async warnWhileBlocked(text: string, interval: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !this.#closed) {
      const alarm = thread.newId();
      thread.start(alarm, this.#settings, { op: "alarm", text, interval }, () => {});
      await this.sleep(interval, signal);
      thread.drop(alarm);
    }
  }

  /** Makes `waitFor` and `disconnect` check their conditions again. */
  wake(): void {
    if (this.#sleepers.size === 0) return;
    for (const wake of this.#sleepers) wake();
    this.#sleepers.clear();
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((wake) => this.#sleepers.add(wake));
  }

  /** Starts an operation whose first reply `disconnect` waits for. */
  #start(
    id: number,
    operation: Operation,
    onReply: thread.Receiver,
    replaces?: number,
    onUpdate?: thread.Receiver,
  ): void {
    let replied = false;
    const receive: thread.Receiver = (outcome, value) => {
      if (replied) {
        onUpdate?.(outcome, value);
        return;
      }
      replied = true;
      this.#pending--;
      onReply(outcome, value);
      this.wake();
    };
    thread.start(id, this.#settings, operation, receive, replaces);
    this.#pending++; // after the start, which throws if there is no worker thread
  }
}
