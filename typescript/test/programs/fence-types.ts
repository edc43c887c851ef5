// This file is only type-checked.
import type * as callbacks from "mysql2";
import type * as mysql from "mysql2/promise";
import type * as pg from "pg";
import { fence, type Lock } from "semanode";

declare const lock: Lock;
declare const pgClient: pg.Client | pg.PoolClient;
declare const mysqlConnection: mysql.Connection | mysql.PoolConnection;
declare const callbackConnection: callbacks.Connection | callbacks.PoolConnection;
declare const pgPool: pg.Pool;
declare const mysqlPool: mysql.Pool;

await fence.advance(pgClient, lock);
await fence.advance(mysqlConnection, lock);
await fence.advance(callbackConnection, lock);
await fence.advance((sql) => pgClient.query(sql), lock);
// @ts-expect-error: the function must return the result
await fence.advance((sql) => void pgClient.query(sql), lock);
// @ts-expect-error: a pool has no transaction
await fence.advance(pgPool, lock);
// @ts-expect-error: a pool has no transaction
await fence.advance(mysqlPool, lock);
// @ts-expect-error: a token is not a lock
await fence.advance(pgClient, { token: lock.token });
