/// <reference lib="esnext.disposable" preserve="true" />

import { hostname } from "node:os";
import { onAbort } from "./abort.js";
import { acquireRequest, checkOptions, duration, fencingToken, text, time } from "./arguments.js";
import { ClientClosedError, InvalidRequestError, LockHeldError, LockLostError, unpackError } from "./errors.js";
import { HeldLock, type Lock } from "./lock.js";
import { runUnder, underHeader } from "./nesting.js";
import type { Fields, Grant, Operation, Reply } from "./protocol.js";
import { readSettings } from "./settings.js";
import * as thread from "./thread.js";
import type {
  Abortable,
  Change,
  ClientOptions,
  ClusterStatus,
  History,
  HistoryGap,
  HistoryQuery,
  HistoryRecord,
  HistorySummary,
  LockOptions,
  LockState,
  ReadOptions,
} from "./types.js";

const CLIENT_OPTIONS = ["endpoints", "token", "tokenFile", "ca", "cert", "key", "serverName", "owner"];
const HISTORY_OPTIONS = ["prefix", "exact", "at", "since", "until", "token", "owner", "stale", "pageSize", "signal"];

type Work<T> = (lock: Lock) => T | PromiseLike<T>;

interface HistoryPage {
  records: HistoryRecord[];
  summaries?: HistorySummary[];
  coverage?: { gaps?: HistoryGap[] };
  next?: string;
}

/**
 * A client of one Sema cluster. It connects on first use. Pending calls and held locks keep the process alive, and an
 * idle client does not.
 */
export class Client implements AsyncDisposable {
  readonly #settings: string;
  readonly #cluster: string;
  readonly #owner: string;
  /** The IDs of the operations and watches that `close` cancels. */
  readonly #cancelable = new Set<number>();
  readonly #pending = new Set<Promise<unknown>>();
  /** The locks that are being renewed, by the ID of their acquire. */
  readonly #locks = new Map<number, HeldLock>();
  #used = false;
  #closed: Promise<void> | undefined;

  constructor(options: ClientOptions = {}) {
    checkOptions(options, CLIENT_OPTIONS);
    const settings = readSettings(options);
    this.#settings = JSON.stringify(settings);
    this.#cluster = String(settings.endpoints.map(({ host, port, path }) => `${host}:${port}${path}`).sort());
    this.#owner = text("owner", options.owner ?? `${hostname()}:${process.pid}`);
  }

  /**
   * Acquires a lock, runs `work`, and releases the lock when `work` has finished. It rejects with a `LockLostError` if
   * the lock was lost in the meantime, unless `work` has failed for another reason.
   */
  withLock<T>(name: string, work: Work<T>): Promise<T>;
  withLock<T>(name: string, options: LockOptions | undefined, work: Work<T>): Promise<T>;
  async withLock<T>(name: string, second: LockOptions | Work<T> | undefined, third?: Work<T>): Promise<T> {
    const [options, work] = typeof second === "function" ? [{}, second] : [second ?? {}, third];
    if (typeof work !== "function" || (third && work !== third)) {
      throw new InvalidRequestError("withLock takes a name, optional options and a function, in this order");
    }
    const lock = await this.#acquire(name, options, Number.POSITIVE_INFINITY);
    let result: T;
    try {
      result = await runUnder(this.#cluster, lock, () => work(lock));
    } catch (error) {
      const loss = lock.loss();
      await lock.release().catch(() => {}); // the error of the work takes precedence
      // Node.js wraps the reason of a signal in an AbortError.
      throw loss && (error as Error | undefined)?.name === "AbortError" ? loss : error;
    }
    await lock.release();
    return result;
  }

  /** Waits for a lock, or rejects with a `LockHeldError` after `wait`. The caller must release the lock. */
  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return this.#acquire(name, options, Number.POSITIVE_INFINITY);
  }

  /** Acquires a lock if it is available now, or within `wait`. Otherwise it resolves with null. */
  async tryLock(name: string, options: LockOptions = {}): Promise<Lock | null> {
    try {
      return await this.#acquire(name, options, 0);
    } catch (error) {
      if (error instanceof LockHeldError && error !== options.signal?.reason) return null;
      throw error;
    }
  }

  /** Returns the holders and waiters of a lock. A free lock has none. */
  async get(name: string, options: ReadOptions = {}): Promise<LockState> {
    checkOptions(options, ["line", "signal"]);
    return await this.#get("/v1/get", { name: text("name", name), line: options.line }, "holders", options);
  }

  /** Yields the held and reserved locks whose names start with `prefix`, sorted by name. */
  async *list(prefix = "", options: ReadOptions = {}): AsyncGenerator<LockState, void> {
    checkOptions(options, ["line", "signal"]);
    const fields: Fields = { prefix: text("prefix", prefix), line: options.line };
    do {
      const page: { semaphores: LockState[]; next?: string } = await this.#get(
        "/v1/list",
        fields,
        "semaphores",
        options,
      );
      yield* page.semaphores;
      fields.after = page.next;
    } while (fields.after);
  }

  /** Yields the current state, then each change. If its node fails, it continues on another one with a `restart`. */
  async *watch(prefix = "", options: Abortable = {}): AsyncGenerator<Change, void> {
    checkOptions(options, ["signal"]);
    const stream = thread.newId();
    const operation: Operation = { op: "watch", stream, prefix: text("prefix", prefix) };
    const unsubscribe = options.signal && onAbort(options.signal, () => thread.cancel(stream));
    this.#cancelable.add(stream);
    try {
      for (;;) yield await this.#call<Change>(operation, options.signal);
    } finally {
      unsubscribe?.();
      this.#cancelable.delete(stream);
      thread.cancel(stream);
    }
  }

  /** Yields past and present locks, newest first. */
  history(query: HistoryQuery = {}): History {
    const found = { summaries: [], gaps: [] };
    return Object.assign(this.#records(query, found.summaries, found.gaps), found);
  }

  /**
   * Ends the renewals of another client's lock after `grace`, and notifies its holder. It does not wait for the holder
   * to stop. It rejects with a `NotHeldError` if the lock is already gone.
   */
  async revoke(name: string, token: bigint, options: Abortable & { grace?: number | undefined } = {}): Promise<void> {
    checkOptions(options, ["grace", "signal"]);
    const fields = {
      name: text("name", name),
      token: fencingToken(token),
      grace: duration("grace", options.grace ?? 0),
    };
    await this.#call({ op: "call", method: "POST", path: "/v1/revoke", fields, expect: "name" }, options.signal);
  }

  /** Returns the nodes of the cluster and their roles. */
  async status(options: Abortable = {}): Promise<ClusterStatus> {
    checkOptions(options, ["signal"]);
    return await this.#get("/v1/status", {}, "nodes", options);
  }

  /**
   * Cancels all pending calls, and reports held locks as lost. It does not release those locks, because their work may
   * still be running: each stays held until its holder releases it or its TTL expires.
   */
  close(): Promise<void> {
    this.#closed ??= Promise.resolve().then(async () => {
      for (const id of this.#cancelable) thread.cancel(id);
      for (const [id, lock] of this.#locks) {
        this.#abandon(id, lock, "the client was closed");
        thread.drop(id);
      }
      do {
        await Promise.allSettled(this.#pending);
        if (this.#used) await this.#send({ op: "disconnect" });
      } while (this.#pending.size > 0); // a grant that crossed its cancellation is being undone
    });
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #acquire(name: string, options: LockOptions, wait: number): Promise<HeldLock> {
    const request = acquireRequest(name, options, { owner: this.#owner, wait, under: underHeader(this.#cluster) });
    const { signal } = options;
    const id = thread.newId();
    let exited: string | undefined;
    const grant = await this.#call<Grant>({ op: "acquire", request }, signal, id, ({ value, error, more }) => {
      const lock = this.#locks.get(id);
      exited = error?.message;
      if (lock && exited) this.#abandon(id, lock, exited);
      lock?.loss(value as string);
      if (!more) this.#locks.delete(id);
    });
    const lock = new HeldLock(grant, async () => {
      this.#locks.delete(id);
      return (await this.#send({ op: "release", name, token: grant.token, ttl: request.ttl }, id)).value !== false;
    });
    if (exited) this.#abandon(id, lock, exited);
    try {
      // The grant may have crossed a cancellation, or have lapsed while the process was paused.
      this.#checkActive(signal);
      lock.check();
    } catch (error) {
      await this.#send({ op: "undo", name, key: grant.key, lifetime: request.lifetime }, id);
      throw error;
    }
    this.#locks.set(id, lock);
    return lock;
  }

  /** Reports the loss of a lock that is no longer renewed. */
  #abandon(id: number, lock: HeldLock, why: string): void {
    this.#locks.delete(id);
    const message = `lock ${JSON.stringify(lock.name)} is no longer renewed: ${why}`;
    lock.lose(lock.loss() ?? new LockLostError(message, { lockName: lock.name }));
  }

  async *#records(query: HistoryQuery, summaries: HistorySummary[], gaps: HistoryGap[]): AsyncGenerator<HistoryRecord> {
    checkOptions(query, HISTORY_OPTIONS);
    const { signal: _, token, at, since, until, ...filters } = query;
    const fields: Fields = { ...filters, at: time("at", at), since: time("since", since), until: time("until", until) };
    if (token !== undefined) fields.token = fencingToken(token);
    do {
      const page: HistoryPage = await this.#get("/v1/history", fields, "records", query);
      summaries.push(...(page.summaries ?? []));
      const known = new Set(gaps.map((gap) => JSON.stringify(gap)));
      gaps.push(...(page.coverage?.gaps ?? []).filter((gap) => !known.has(JSON.stringify(gap))));
      yield* page.records;
      fields.pageToken = page.next;
    } while (fields.pageToken);
  }

  /** Sends a GET request whose response must have the field `expect`. */
  #get<T>(path: string, values: Fields, expect: string, { signal }: Abortable): Promise<T> {
    const given = Object.entries(values).filter(([, value]) => value !== undefined);
    const fields = Object.fromEntries(given.map(([key, value]) => [key, String(value)]));
    return this.#call({ op: "call", method: "GET", path, fields, expect }, signal);
  }

  /** Runs an operation that `signal` and `close` cancel. `onUpdate` receives the replies after the first. */
  async #call<T>(
    operation: Operation,
    signal: AbortSignal | undefined,
    id = thread.newId(),
    onUpdate?: (reply: Reply) => void,
  ): Promise<T> {
    this.#checkActive(signal);
    const unsubscribe = signal && onAbort(signal, () => thread.cancel(id));
    this.#cancelable.add(id);
    try {
      const { value, error } = await this.#send(operation, undefined, id, onUpdate);
      if (!error) return value as T;
      this.#checkActive(signal);
      throw unpackError(error);
    } finally {
      unsubscribe?.();
      this.#cancelable.delete(id);
    }
  }

  async #send(
    operation: Operation,
    replaces?: number,
    id = thread.newId(),
    onUpdate?: (reply: Reply) => void,
  ): Promise<Reply> {
    const first = new Promise<Reply>((resolve) => {
      let receive: ((reply: Reply) => void) | undefined = resolve;
      const dispatch = (reply: Reply) => {
        receive?.(reply);
        receive = onUpdate;
      };
      thread.start(id, this.#settings, operation, dispatch, replaces);
    });
    this.#used = true;
    this.#pending.add(first);
    try {
      return await first;
    } finally {
      this.#pending.delete(first);
    }
  }

  #checkActive(signal: AbortSignal | undefined): void {
    if (signal?.aborted) throw signal.reason;
    if (this.#closed) throw new ClientClosedError("the client is closed");
  }
}
