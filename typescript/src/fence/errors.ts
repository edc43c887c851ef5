// The errors that are the same for all databases.

import { InvalidRequestError, StaleTokenError } from "../errors.js";

export function staleToken(lockName: string, token: bigint, storedToken: bigint): StaleTokenError {
  return new StaleTokenError(
    `token ${token} of lock ${JSON.stringify(lockName)} is stale, because sema_fence has token ${storedToken}. ` +
      "Another client has since acquired the lock: roll back, and acquire it again. If new tokens are also rejected, " +
      "see docs/troubleshooting.md#stale-tokens",
    { lockName, token, storedToken },
  );
}

export function noTransaction(fix: string): InvalidRequestError {
  return new InvalidRequestError(
    `fence.advance cannot protect later statements, because the connection has no open transaction: ${fix}`,
  );
}

export function missingTable(setting: string, schema: string, cause?: unknown): InvalidRequestError {
  return new InvalidRequestError(
    `fence.advance cannot find the table sema_fence in the connection's ${setting}: correct that setting if the ` +
      "table is elsewhere, because all writers must use one table. Otherwise, create it by running the SQL in " +
      `fence.${schema}`,
    { cause },
  );
}
