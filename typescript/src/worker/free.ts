import { monotonic } from "../clock.js";
import { LockHeldError, UnavailableError } from "../errors.js";
import type { LockState } from "../types.js";
import { CALL_TIME } from "./cluster.js";
import type { Session } from "./session.js";
import { type Scope, sleep } from "./sync.js";

const FIRST_POLL_PAUSE = 25;
const MAX_POLL_PAUSE = 500;
/** The time that even the last request of a wait has for its response. */
const MIN_TIME_LIMIT = 2000;

/** Polls until a lock is free, because a watch needs a connection for each waiter and does not report expiry. */
export async function waitUntilFree(session: Session, name: string, wait: number, scope: Scope): Promise<void> {
  const until = monotonic() + wait;
  const left = () => until - monotonic();
  for (let pause = FIRST_POLL_PAUSE; ; pause = Math.min(2 * pause, MAX_POLL_PAUSE)) {
    try {
      const { free, holders, holding, waiting } = (await session.send({
        method: "GET",
        path: "/v1/get",
        fields: { name },
        scope,
        lockName: name,
        lane: session.lanes.polls,
        deadline: monotonic() + (wait > 0 ? Math.min(Math.max(left(), MIN_TIME_LIMIT), CALL_TIME) : CALL_TIME),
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
