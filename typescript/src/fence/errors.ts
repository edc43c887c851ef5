// The errors that are the same for all databases.

import { InvalidRequestError, StaleTokenError } from "../errors.js";

export function staleToken(lockName: string, token: bigint, storedToken: bigint): StaleTokenError {
  return new StaleTokenError(
    `token ${token} of lock ${JSON.stringify(lockName)} is stale, because sema_fence has token ${storedToken}: ` +
      "roll back the transaction. Either another client has since acquired the lock, or the cluster is new, as after " +
      'a restart of "semanode dev", and its tokens began at 1 again. In that case, start the cluster with ' +
      "--clock-tokens, or stop all writers and empty sema_fence",
    { lockName, token, storedToken },
  );
}

export function noTransaction(fix: string): InvalidRequestError {
  return new InvalidRequestError(
    `fence.advance cannot protect later statements, because the connection has no open transaction: ${fix}`,
  );
}

export function missingTable(schema: string, cause?: unknown): InvalidRequestError {
  return new InvalidRequestError(
    `fence.advance cannot find the table sema_fence: create it once, by running the SQL in fence.${schema}`,
    { cause },
  );
}
