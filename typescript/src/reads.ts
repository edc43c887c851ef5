// The calls that read from the cluster: get, list, history and watch.

import { onAbort } from "./abort.js";
import { checkOptions, fencingToken, text, time } from "./arguments.js";
import type { Dispatcher } from "./dispatcher.js";
import type { Fields, Operation } from "./protocol.js";
import * as thread from "./thread.js";
import type {
  Abortable,
  Change,
  History,
  HistoryGap,
  HistoryQuery,
  HistoryRecord,
  HistorySummary,
  LockState,
  ReadOptions,
} from "./types.js";

const HISTORY_OPTIONS = ["prefix", "exact", "at", "since", "until", "token", "owner", "stale", "pageSize", "signal"];

interface ListPage {
  semaphores: LockState[];
  next?: string;
}

interface HistoryPage {
  records: HistoryRecord[];
  summaries?: HistorySummary[];
  coverage?: { gaps?: HistoryGap[] };
  next?: string;
}

/** An open watch. It has ended once its consumer has left the loop. */
interface Watch {
  readonly id: number;
  ended: boolean;
}

export class Reads {
  readonly #dispatcher: Dispatcher;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  async get(name: string, options: ReadOptions): Promise<LockState> {
    checkOptions(options, ["line", "signal"]);
    const fields = { name: text("name", name), line: options.line };
    return await this.#request("/v1/get", fields, "holders", options);
  }

  /** Reads the contacted node's own state, which needs no leader but may be out of date. */
  getStale(name: string, options: Abortable): Promise<LockState> {
    return this.#request("/v1/get", { name, stale: true }, "holders", options);
  }

  async *list(prefix: string, options: ReadOptions): AsyncGenerator<LockState, void> {
    checkOptions(options, ["line", "signal"]);
    const fields: Fields = { prefix: text("prefix", prefix), line: options.line };
    do {
      const page = await this.#request<ListPage>("/v1/list", fields, "semaphores", options);
      yield* page.semaphores;
      fields.after = page.next;
    } while (fields.after);
  }

  history(query: HistoryQuery): History {
    const summaries: HistorySummary[] = [];
    const gaps: HistoryGap[] = [];
    const records = this.#records(query, summaries, gaps);
    return Object.assign(records, { summaries, gaps });
  }

  watch(prefix: string, options: Abortable): AsyncGenerator<Change, void> {
    const watch = { id: thread.newId(), ended: false };
    const changes = this.#changes(watch, prefix, options);
    // A generator queues these calls behind a pending next(), which may wait forever.
    for (const method of ["return", "throw"] as const) {
      const finish = changes[method].bind(changes);
      changes[method] = (value: never) => {
        watch.ended = true;
        thread.cancel(watch.id);
        return finish(value);
      };
    }
    return changes;
  }

  /** Yields the records of all pages, and collects their summaries and gaps. */
  async *#records(query: HistoryQuery, summaries: HistorySummary[], gaps: HistoryGap[]): AsyncGenerator<HistoryRecord> {
    const fields = historyFields(query);
    do {
      const page = await this.#request<HistoryPage>("/v1/history", fields, "records", query);
      summaries.push(...(page.summaries ?? []));
      addNewGaps(gaps, page.coverage?.gaps ?? []);
      yield* page.records;
      fields.pageToken = page.next;
    } while (fields.pageToken);
  }

  async *#changes(watch: Watch, prefix: string, options: Abortable): AsyncGenerator<Change, void> {
    checkOptions(options, ["signal"]);
    const { signal } = options;
    const operation: Operation = { op: "watch", stream: watch.id, prefix: text("prefix", prefix) };
    const unsubscribe = signal && onAbort(signal, () => thread.cancel(watch.id));
    this.#dispatcher.cancelable.add(watch.id);
    try {
      while (!watch.ended) {
        const change = await this.#dispatcher.call<Change>(operation, signal).catch((error) => {
          if (!watch.ended) throw error;
        });
        if (change) yield change;
      }
    } finally {
      unsubscribe?.();
      this.#dispatcher.cancelable.delete(watch.id);
      thread.cancel(watch.id);
    }
  }

  /** Sends a GET request whose response must have the field `expect`. */
  #request<T>(path: string, values: Fields, expect: string, { signal }: Abortable): Promise<T> {
    const given = Object.entries(values).filter(([, value]) => value !== undefined);
    const fields = Object.fromEntries(given.map(([key, value]) => [key, String(value)]));
    return this.#dispatcher.call({ op: "call", method: "GET", path, fields, expect }, signal);
  }
}

function historyFields(query: HistoryQuery): Fields {
  checkOptions(query, HISTORY_OPTIONS);
  const { signal: _, token, at, since, until, ...filters } = query;
  const fields: Fields = { ...filters, at: time("at", at), since: time("since", since), until: time("until", until) };
  if (query.prefix !== undefined) fields.prefix = text("prefix", query.prefix);
  if (query.owner !== undefined) fields.owner = text("owner", query.owner);
  if (token !== undefined) fields.token = fencingToken(token);
  return fields;
}

/** Several pages may report the same gap. */
function addNewGaps(gaps: HistoryGap[], reported: HistoryGap[]): void {
  const known = new Set(gaps.map((gap) => JSON.stringify(gap)));
  for (const gap of reported) {
    if (!known.has(JSON.stringify(gap))) gaps.push(gap);
  }
}
