// The messages between a program's thread and its worker thread.

import type { PackedError } from "./errors.js";
import type { HeldPart, Part } from "./types.js";

/** The fields of an acquire request, apart from its wait and its idempotency key. */
export interface AcquireFields extends Part {
  owner: string;
  timeout: string;
  atLeast?: string | undefined;
  atMost?: string | undefined;
  also?: Part[] | undefined;
}

export interface AcquireRequest {
  fields: AcquireFields;
  ttl: number;
  wait: number;
  /** How long the lock could outlast a client that fails to undo the acquire. */
  lifetime: number;
  /** The value of the Sema-Under header, or "". */
  under: string;
}

/** The idempotency key of an acquire. */
export interface AttemptKey {
  client: string;
  attempt: string;
  lowestOpen: number;
}

export interface Grant {
  token: bigint;
  parts: [HeldPart, ...HeldPart[]];
  key: AttemptKey;
  /** The shared memory of the Lease. */
  cells: BigInt64Array;
}

export type Fields = Record<string, unknown>;

export type Operation =
  /** Replies with a Grant and renews it. After a loss it replies again, with the last renewal error or "". */
  | { op: "acquire"; request: AcquireRequest }
  /** Replies with false if the cluster had already ended the lock. */
  | { op: "release"; name: string; token: bigint; ttl: number }
  /** Takes back a grant that the program never received, regardless of its minimum hold time. */
  | { op: "undo"; name: string; key: AttemptKey; lifetime: number }
  | { op: "call"; method: "GET" | "POST"; path: string; fields: Fields; expect: string }
  /** Replies with the next event of a watch, which the first such operation opens under the ID `stream`. */
  | { op: "watch"; stream: number; prefix: string }
  | { op: "disconnect" };

export interface Command {
  /** The ID of an operation or watch to cancel first. */
  cancel?: number | undefined;
  /** `settings` is the JSON of the client's Settings. Clients with equal settings share connections and queues. */
  start?: { id: number; settings: string; operation: Operation };
}

export interface Reply {
  id: number;
  value?: unknown;
  error?: PackedError;
  /** The operation continues. */
  more?: boolean;
}

/** `busy` reports whether the process should stay alive for a cleanup in the background. */
export type Message = Reply | { warning: string } | { busy: boolean };
