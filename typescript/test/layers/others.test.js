// The layers that need only the common cases.
import knex from "knex";
import { CompiledQuery, Kysely, PostgresDialect } from "kysely";
import oldestPostgres from "postgres-oldest";
import { Sequelize } from "sequelize";
import { DataSource } from "typeorm";
import { describeLayer } from "../layer-cases.js";
import { poolWithListeners } from "./guide.js";

describeLayer("Knex", (url) => {
  const db = knex({ client: "pg", connection: url });
  return { db, close: () => db.destroy() };
});

describeLayer("Kysely", (url) => {
  const db = new Kysely({ dialect: new PostgresDialect({ pool: poolWithListeners(url) }) });
  return { db, CompiledQuery, close: () => db.destroy() };
});

describeLayer("Sequelize", (url) => {
  const db = new Sequelize(url, { logging: false });
  return { db, onPool: (sql) => db.query(sql), close: () => db.close() };
});

describeLayer("TypeORM", async (url) => {
  const db = await new DataSource({ type: "postgres", url }).initialize();
  return { db, close: () => db.destroy() };
});

// This is the oldest version that the guide allows.
describeLayer("postgres.js", (url) => {
  const db = oldestPostgres(url);
  return { db, close: () => db.end({ timeout: 0 }) };
});
