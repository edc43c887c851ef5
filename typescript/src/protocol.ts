// The messages between a program's thread and its worker thread.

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
  /** The part of the TTL that the holder relies on, which excludes the wind-down. `fields` has the whole TTL. */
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
  /** When the cluster granted the lock, in milliseconds since 1970, or 0 if that is unknown. */
  createdAt: number;
  /** The position of the lease in `slab`, in bytes. */
  offset: number;
  /** The program's thread adds the slab, which is sent only once for all of its leases. */
  slab?: SharedArrayBuffer;
}

export type Fields = Record<string, unknown>;

/** Operations are sent as JSON, so tokens are strings, and an unlimited wait arrives as null. */
export type Operation =
  /** Replies "granted" and renews the lock. After a loss it replies "done", with the last renewal error or "". */
  | { op: "acquire"; request: AcquireRequest }
  /** Replies with false if the cluster had already ended the lock. `acquire` is the ID of the lock's acquire. */
  | { op: "release"; name: string; token: string; ttl: number; acquire: number }
  /** Takes back a grant that the program never received, regardless of its minimum hold time. */
  | { op: "undo"; name: string; key: AttemptKey; lifetime: number }
  | { op: "renew"; name: string; token: string }
  /** Renews a lock once, and fails with a LockLostError unless the grant from `createdAt` may still be used. */
  | { op: "detach"; name: string; token: string; createdAt: number }
  | { op: "call"; method: "GET" | "POST"; path: string; fields: Fields; expect: string }
  /** Replies with the next event of a watch, which the first such operation opens under the ID `stream`. */
  | { op: "watch"; stream: number; prefix: string }
  | { op: "free"; name: string; wait: number | null }
  | { op: "sleep"; time: number | null }
  /** After two intervals, writes a warning to stderr once per interval until it is canceled. */
  | { op: "alarm"; text: string; interval: number }
  | { op: "status" }
  | { op: "disconnect" };

export interface Command {
  /** The ID of an operation or watch to cancel first. */
  cancel?: number | undefined;
  /** The JSON of the Settings for this and later operations. Equal settings share connections and queues. */
  settings?: string | undefined;
  id?: number;
  operation?: Operation;
  /** The default CAs of the program. */
  roots?: readonly string[];
  /** No client is open. The worker thread returns this ID after a delay, in which a new client can reuse it. */
  idle?: number;
  /** No commands follow. The worker thread exits once its releases and undos have finished. */
  exit?: true;
}

/** An operation continues after "granted" and "cutoff". The value of "failed" is a PackedError. */
export type Outcome = "granted" | "cutoff" | "done" | "failed";

/** The worker thread posts arrays of messages. */
export type Message =
  | [kind: Outcome, value: unknown, id: number]
  | [kind: "warning", text: string]
  /** Whether the process should stay alive for a cleanup in the background. */
  | [kind: "busy", busy: boolean]
  | [kind: "slab", memory: SharedArrayBuffer]
  | [kind: "idle", id: number];
