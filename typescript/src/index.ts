export { Client } from "./client.js";
export {
  ClientClosedError,
  DeniedError,
  InvalidRequestError,
  LimitReachedError,
  LockHeldError,
  LockLostError,
  LockRevokedError,
  NotHeldError,
  OutcomeUnknownError,
  SemaError,
  UnauthenticatedError,
  UnavailableError,
  UpgradingError,
} from "./errors.js";
export type { Lock } from "./lock.js";
export type * from "./types.js";
