// The table sema_fence for Drizzle. Without a model, a migration may drop it.
import { sql } from "drizzle-orm";
import { bigint, check, pgTable, text } from "drizzle-orm/pg-core";

export const semaFence = pgTable(
  "sema_fence",
  { resource: text().primaryKey(), token: bigint({ mode: "bigint" }).notNull() },
  () => [check("sema_fence_token_check", sql`token > 0`)],
);
