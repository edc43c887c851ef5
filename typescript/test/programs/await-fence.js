// Exits once the database at the given URL has no open fenced transaction.
import pg from "pg";

const client = new pg.Client({ connectionString: process.argv[2] });
await client.connect();
await client.query("BEGIN; LOCK TABLE sema_fence; COMMIT");
await client.end();
