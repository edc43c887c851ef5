// Lets node-cron run each scheduled run of a task on one replica.

import { checkOptions, text } from "./arguments.js";
import { InvalidRequestError } from "./errors.js";
import type { Lock } from "./lock.js";
import type { LockOptions, RunCoordinator, RunCoordinatorOptions } from "./types.js";

type TryLock = (name: string, options: LockOptions) => Promise<Lock | null>;

export function newRunCoordinator(tryLock: TryLock, options: RunCoordinatorOptions): RunCoordinator {
  checkOptions(options, ["prefix"]);
  const prefix = text("prefix", options.prefix ?? "cron/");
  return {
    async shouldRun(key, ttlMs) {
      // Without a minimum hold time, every replica would run the task.
      if (!(ttlMs > 0)) throw new InvalidRequestError(`distributedLease must be more than 0, not ${ttlMs}`);
      const lock = await tryLock(prefix + text("key", key), { atLeast: ttlMs });
      // The key names a single run, and the minimum hold time keeps other replicas out even if this release fails.
      // A lock that waited for onComplete could be renewed forever: node-cron omits that call if a background task
      // exits or gives up on this reply, or if a task is stopped during its random delay.
      void lock?.release();
      return lock !== null;
    },
  };
}
