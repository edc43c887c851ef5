// Runs the operations of protocol.ts, and posts their replies.

import { monotonic } from "../clock.js";
import { NotHeldError, packError } from "../errors.js";
import { partsOf } from "../parts.js";
import type { AcquireRequest, Grant, Message, Operation } from "../protocol.js";
import type { Change, HeldPart } from "../types.js";
import { Acquire, type Acquired } from "./acquire.js";
import { alarm } from "./alarm.js";
import type { Call } from "./call.js";
import { detach } from "./detach.js";
import { waitUntilFree } from "./free.js";
import { creationTime } from "./renewal.js";
import { post, postNow } from "./report.js";
import type { Hold, Session } from "./session.js";
import type { Sessions } from "./sessions.js";
import { queryStatus } from "./survey.js";
import { Scope, sleep } from "./sync.js";
import { CALL_TIME } from "./timeouts.js";
import { watch } from "./watch.js";

type Op<Name extends Operation["op"]> = Extract<Operation, { op: Name }>;

export class Operations {
  readonly #sessions: Sessions;
  /** The running operations and the open watches. */
  readonly #scopes = new Map<number, Scope>();
  readonly #watches = new Map<number, AsyncGenerator<Change, unknown>>();
  /**
   * The acquires whose tokens belong to other grants now. The program's thread may have posted a release just before
   * that was detected. Entries stay, because only a cluster that is created again adds any.
   */
  readonly #replaced = new Set<number>();
  #postedSlab: ArrayBufferLike | undefined;

  constructor(sessions: Sessions) {
    this.#sessions = sessions;
  }

  /** Runs an operation until its last reply. */
  async serve(id: number, settings: string, operation: Operation): Promise<void> {
    const entry = this.#sessions.enter(settings);
    const { session } = entry;
    const scope = new Scope();
    this.#scopes.set(id, scope);
    const contactsCluster = operation.op !== "sleep" && operation.op !== "alarm" && operation.op !== "disconnect";
    if (contactsCluster) session.contact.noteCall();
    try {
      if (operation.op === "acquire") {
        await this.#hold(id, session, operation.request, scope);
      } else {
        const result = await this.#run(session, operation, scope);
        this.#reply(["done", result, id]);
      }
    } catch (error) {
      post(["failed", packError(error), id]);
    } finally {
      this.#scopes.delete(id);
      this.#sessions.leave(entry);
    }
  }

  /** Cancels an operation or closes a watch, unless it has ended. */
  cancel(id: number): void {
    this.#scopes.get(id)?.cancel();
    this.#scopes.delete(id);
    void this.#watches.get(id)?.return(undefined);
    this.#watches.delete(id);
  }

  /** Posts a reply. If no other operation is running, there is no reply that it could share a message with. */
  #reply(message: Message): void {
    if (this.#scopes.size > 1) post(message);
    else postNow(message);
  }

  /** Acquires a lock and renews it. Renewal starts at once, because the program's thread may be blocked. */
  async #hold(id: number, session: Session, request: AcquireRequest, scope: Scope): Promise<void> {
    request.wait ??= Number.POSITIVE_INFINITY; // JSON turns it into null
    const { queues, stalls } = session;
    const { fields } = request;
    const parts = partsOf(fields);
    const acquire = new Acquire(session, request, scope);
    const acquired = await stalls.during(parts, acquire.run());
    this.#postGrant(id, acquired);

    const { hold, renewal } = acquired;
    queues.addHolder(fields);
    const holder = stalls.addHolder(parts, fields.owner, hold.token, Number.parseInt(fields.timeout, 10));
    await renewal.run(scope, () => post(["cutoff", "", id]));

    if (renewal.lease.replaced) this.#replaced.add(id);
    stalls.removeHolder(holder);
    queues.removeHolder(fields);
    if (!scope.canceled) post(["done", renewal.failure, id]);
  }

  #postGrant(id: number, { hold, renewal, key }: Acquired): void {
    const { buffer, byteOffset } = renewal.lease.cells;
    if (buffer !== this.#postedSlab) {
      post(["slab", buffer as SharedArrayBuffer]);
      this.#postedSlab = buffer;
    }
    const parts: Grant["parts"] = [toPart(hold)];
    if (hold.also) parts.push(...hold.also.map(toPart));
    const grant: Grant = { token: hold.token, parts, key, createdAt: creationTime(hold), offset: byteOffset };
    this.#reply(["granted", grant, id]);
  }

  /** Starts an operation that has one reply, and returns the value of that reply or a promise of it. */
  #run(session: Session, operation: Exclude<Operation, Op<"acquire">>, scope: Scope): unknown {
    switch (operation.op) {
      case "release":
        if (this.#replaced.has(operation.acquire)) return false;
        return session.release(operation.name, BigInt(operation.token), operation.ttl);
      case "undo":
        return session.undo(operation.name, operation.key, operation.lifetime);
      case "renew":
        return session.renew(operation.name, BigInt(operation.token), { deadline: monotonic() + CALL_TIME, scope });
      case "detach":
        return detach(session, operation.name, BigInt(operation.token), operation.createdAt, scope);
      case "free":
        return awaitFree(session, operation, scope);
      case "sleep":
        return sleep(operation.time ?? Number.POSITIVE_INFINITY, scope);
      case "alarm":
        return alarm(operation.text, operation.interval, scope);
      case "disconnect":
        session.disconnect();
        return undefined;
      case "status":
        return queryStatus(session, scope);
      case "watch":
        return this.#nextChange(session, operation);
      case "call":
        return sendCall(session, operation, scope);
    }
  }

  async #nextChange(session: Session, { stream, prefix }: Op<"watch">): Promise<unknown> {
    let changes = this.#watches.get(stream);
    if (!changes) {
      const scope = new Scope();
      changes = watch(session, prefix, scope);
      this.#scopes.set(stream, scope);
      this.#watches.set(stream, changes);
    }
    const { value } = await changes.next();
    return value;
  }
}

function toPart({ name, slots = [], fence = "" }: Omit<Hold, "token">): HeldPart {
  return { name, slots, fence };
}

function awaitFree(session: Session, { name, wait }: Op<"free">, scope: Scope): Promise<unknown> {
  const free = waitUntilFree(session, name, wait ?? Number.POSITIVE_INFINITY, scope);
  return session.stalls.during([{ name }], free);
}

async function sendCall(session: Session, operation: Op<"call">, scope: Scope): Promise<unknown> {
  const { method, path, fields, expect } = operation;
  const call: Call = {
    kind: "other",
    method,
    path,
    fields,
    scope,
    lockName: fields.name as string | undefined,
    lane: session.lanes.calls,
    deadline: monotonic() + CALL_TIME,
    accept: (body, status) => status === 200 && expect in body,
  };
  try {
    return await session.send(call);
  } catch (error) {
    // The retry of a release or revocation may find that the first try has ended the lock.
    if (error instanceof NotHeldError && call.maybeApplied) return undefined;
    throw error;
  }
}
