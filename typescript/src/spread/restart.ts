// Delays the join of a worker in a crash loop. Otherwise each restart would take another share from the healthy
// workers, and block it for a TTL.

import { onAbort } from "../abort.js";
import type { Dispatcher } from "../dispatcher.js";
import type { Reads } from "../reads.js";
import type { Holder } from "../types.js";
import type { Plan } from "./plan.js";
import { hasEnded, type ProcessId, parseTag } from "./process.js";
import { warn } from "./warnings.js";

const READ_INTERVAL = 1000;

/** Waits, for at most one TTL, while a worker that crashed on this host soon after its join is still a member. */
export async function awaitCrashed(
  dispatcher: Dispatcher,
  reads: Reads,
  plan: Plan,
  signal: AbortSignal,
): Promise<void> {
  const waiting = new AbortController();
  const unsubscribe = onAbort(signal, () => waiting.abort());
  try {
    // A failed read only ends the wait. The join and the later reads report any error that lasts.
    const following = followCrashed(dispatcher, reads, plan, waiting.signal).catch(() => {});
    await Promise.race([following, dispatcher.sleep(plan.ttl, waiting.signal)]);
  } finally {
    unsubscribe();
    waiting.abort();
  }
}

/** Reads the group until each crashed member has expired or renewed. It rejects if a read fails or is canceled. */
async function followCrashed(dispatcher: Dispatcher, reads: Reads, plan: Plan, signal: AbortSignal): Promise<void> {
  const self = plan.process;
  if (!self) return;
  const readMembers = async () => {
    const { holders } = await reads.get(plan.group, { signal });
    return holders.filter(({ expired }) => !expired);
  };

  let members = await readMembers();
  let crashed = members.filter((member) => hasCrashed(member, self));
  // Without another member, the free shards would stay unserved during the wait.
  const mustWait = () => crashed.length > 0 && crashed.length < members.length;
  if (mustWait()) {
    const event = "a worker on this host seems to have crashed soon after its start, joining after its TTL";
    warn(plan.name, `${event}: ${JSON.stringify(crashed[0]?.owner)}`);
  }
  while (mustWait()) {
    await dispatcher.sleep(READ_INTERVAL, signal);
    members = await readMembers();
    crashed = crashed.filter((before) => members.some((member) => isUnchanged(member, before)));
  }
}

/** Reports whether a member's process has ended soon after its join. A crash after a longer life is not a loop. */
function hasCrashed({ owner, ttl, createdAt, updatedAt }: Holder, self: ProcessId): boolean {
  if (!createdAt || !updatedAt) return false;
  const isYoung = updatedAt.getTime() - createdAt.getTime() < ttl;
  const other = parseTag(owner);
  return isYoung && other !== undefined && hasEnded(other, self);
}

function isUnchanged(member: Holder, before: Holder): boolean {
  return member.owner === before.owner && member.updatedAt?.getTime() === before.updatedAt?.getTime();
}
