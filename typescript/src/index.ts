export { Client } from "./client.js";
export type { Election } from "./election.js";
export {
  ClientClosedError,
  DeniedError,
  InvalidRequestError,
  LimitReachedError,
  LockHeldError,
  LockLostError,
  LockRevokedError,
  NotHeldError,
  OldSnapshotError,
  OutcomeUnknownError,
  SemaError,
  StaleTokenError,
  UnauthenticatedError,
  UnavailableError,
  UpgradingError,
} from "./errors.js";
export * as fence from "./fence/index.js";
export type { AcquiredLock, DetachableLock, Lock } from "./lock.js";
export type { Work } from "./locks.js";
export type { ShardWork, ShardWorker } from "./spread/spreader.js";
export type * from "./types.js";
