import { monotonic } from "../clock.js";
import { LockHeldError, UnavailableError } from "../errors.js";
import type { LockState } from "../types.js";
import type { Session } from "./session.js";
import { type Scope, sleep } from "./sync.js";
import { CALL_TIME, FIRST_PAUSE, MAX_FREE_POLL_PAUSE, SWITCH_TIME } from "./timeouts.js";

/** Polls until a lock is free, because a watch needs a connection for each waiter and does not report expiry. */
export async function waitUntilFree(session: Session, name: string, wait: number, scope: Scope): Promise<void> {
  const until = monotonic() + wait;
  const left = () => until - monotonic();
  for (let pause = FIRST_PAUSE; ; pause = Math.min(2 * pause, MAX_FREE_POLL_PAUSE)) {
    try {
      const { free, holders, holding, waiting } = (await session.send({
        method: "GET",
        path: "/v1/get",
        fields: { name },
        scope,
        lockName: name,
        lane: session.lanes.polls,
        deadline: monotonic() + (wait > 0 ? Math.min(Math.max(left(), SWITCH_TIME), CALL_TIME) : CALL_TIME),
        accept: (body, status) => status === 200 && Array.isArray(body.holders),
      })) as unknown as LockState;
      const live = holders.filter(({ expired }) => !expired);
      // Older nodes do not report `free`.
      if (free ?? (holding === holders.length - live.length && !waiting)) return;
      if (left() <= 0) {
        const message = `lock ${JSON.stringify(name)} is ${live[0] ? `held by ${JSON.stringify(live[0].owner)}` : "not free"}`;
        throw new LockHeldError(message, { lockName: name, holder: live[0], waiting });
      }
    } catch (error) {
      if (!(error instanceof UnavailableError) || left() <= 0) throw error;
    }
    await sleep(Math.min(pause, left()), scope);
  }
}
