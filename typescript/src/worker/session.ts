import { monotonic } from "../clock.js";
import { messageOf, NotHeldError } from "../errors.js";
import type { AttemptKey, Fields } from "../protocol.js";
import type { Cutoff, HeldPart } from "../types.js";
import type { Call } from "./call.js";
import { Cluster } from "./cluster.js";
import { Attempts } from "./idempotency.js";
import { Queues } from "./queue.js";
import { emitWarning, linger, warn } from "./report.js";
import { Sender } from "./sender.js";
import { Stalls } from "./stalls.js";
import { awaitAtMost, type Lane, Scope } from "./sync.js";
import { CALL_TIME, MAX_RELEASE_TIME, MAX_UNDO_TIME, RELEASE_PATIENCE, UNDO_PATIENCE } from "./timeouts.js";

/** The response to a successful acquire or renewal. */
export interface Hold extends Partial<HeldPart> {
  name: string;
  token: bigint;
  also?: (Partial<HeldPart> & { name: string })[];
  cutoff?: Cutoff;
  /** It distinguishes grants with the same token, which a cluster repeats if it is deleted and created again. */
  createdAt?: Date;
}

export function isHold(body: Fields, status: number, name: string): boolean {
  return status === 200 && body.status === "ACQUIRED" && body.name === name && typeof body.token === "bigint";
}

/** The state that all clients with equal settings share, and the calls that keep or end a lock. */
export class Session extends Cluster {
  readonly attempts = new Attempts();
  readonly queues = new Queues();
  readonly stalls = new Stalls(emitWarning);

  /** Sends a call until it has a response, its time is up or it is canceled. */
  send(call: Call): Promise<Fields> {
    return new Sender(this, call).run();
  }

  async renew(name: string, token: bigint, options: Partial<Call> & Pick<Call, "deadline" | "scope">): Promise<Hold> {
    const body = await this.send({
      kind: "single renewal",
      method: "POST",
      path: "/v1/touch",
      fields: { name, token: String(token) },
      lockName: name,
      lane: this.lanes.renewals,
      ...options,
      accept: (body, status) => isHold(body, status, name) && body.token === token,
    });
    return body as unknown as Hold;
  }

  /** Releases a lock. It resolves with false only if the cluster had certainly ended the lock before. */
  async release(name: string, token: bigint, ttl: number): Promise<boolean> {
    const within = Math.min(Math.max(ttl, RELEASE_PATIENCE), MAX_RELEASE_TIME);
    const call = releaseCall({ name, token: String(token) }, this.lanes.releases, within);
    let intact: boolean | undefined;
    const released = this.send(call).then(
      () => {
        intact = true;
      },
      (error) => {
        if (error instanceof NotHeldError) {
          intact = call.maybeApplied === true; // an earlier try may have released the lock
          return;
        }
        intact = true;
        warn("release", `could not release lock ${JSON.stringify(name)}, which will expire: ${messageOf(error)}`);
      },
    );
    await awaitAtMost(RELEASE_PATIENCE, released);
    if (intact !== undefined) return intact;
    warn("release", `could not release lock ${JSON.stringify(name)} yet, still trying`);
    return true;
  }

  /** Removes the queue position or lock of an attempt, retrying for about as long as that lock could last. */
  undo(name: string, key: AttemptKey, lifetime: number, patience = UNDO_PATIENCE): Promise<void> {
    // An undo needs no open attempt. One that outlived its acquire would keep restored copies from skipping numbers.
    this.attempts.end(key);
    const within = Math.min(lifetime + CALL_TIME, MAX_UNDO_TIME);
    const call = releaseCall({ name, ...key }, this.lanes.undos, within);
    const undone = this.send(call).catch((error) => {
      if (error instanceof NotHeldError) return; // the attempt had not acquired the lock
      warn("undo", `could not undo an acquire of ${JSON.stringify(name)}, which will expire: ${messageOf(error)}`);
    });
    void linger(undone);
    return awaitAtMost(patience, undone);
  }
}

function releaseCall(fields: Fields & { name: string }, lane: Lane, within: number): Call {
  return {
    kind: "release",
    method: "POST",
    path: "/v1/release",
    fields,
    lockName: fields.name,
    lane,
    mayStream: "token" in fields,
    deadline: monotonic() + within,
    scope: new Scope(),
    accept: (body, status) => status === 200 && "released" in body,
  };
}
