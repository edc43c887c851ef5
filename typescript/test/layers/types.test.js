// The blocks of docs/guides/fencing-drivers.md compile with "tsc --strict".
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { assertCompiles, CLIENT } from "../manual-types.js";
import { blocks } from "./guide.js";

const PROGRAM = `${CLIENT}
import { drizzle } from "drizzle-orm/node-postgres";
import { integer, pgTable } from "drizzle-orm/pg-core";
const db = drizzle("");
const account = pgTable("account", { id: integer().primaryKey(), balance: integer().notNull() });
declare function fetchInterest(balance: number, signal: AbortSignal): Promise<number>;`;
const POOL = 'import pg from "pg"; declare const connectionString: string;';

test("the guide's blocks compile", () => {
  const modules = fileURLToPath(new URL("node_modules", import.meta.url));
  assertCompiles(blocks, [PROGRAM, POOL, ""], modules);
});
