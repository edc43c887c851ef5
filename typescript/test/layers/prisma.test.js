import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PrismaPg } from "@prisma/adapter-pg";
import { defineContract, postgres15, postgresDriver } from "@prisma/orm-postgres/contract-builder";
import prisma8 from "@prisma/orm-postgres/runtime";
import { timeout } from "../fixtures.js";
import { describeLayer } from "../layer-cases.js";
import { example } from "./guide.js";

const SCHEMA_HEADER = `
generator client {
  provider = "prisma-client-js"
  output   = "client"
}
datasource db {
  provider = "postgresql"
}
`;

/** Generates a Prisma 7 client from the guide's model. */
function generateClient() {
  const cwd = join(import.meta.dirname, "node_modules/.generated");
  mkdirSync(cwd, { recursive: true });
  writeFileSync(join(cwd, "schema.prisma"), SCHEMA_HEADER + example("schema.prisma"));
  // These keep Prisma from checking for updates and from downloading its migration engine, which is not needed.
  const env = { ...process.env, CHECKPOINT_DISABLE: "1", PRISMA_SCHEMA_ENGINE_BINARY: "/bin/false" };
  const options = { cwd, env, timeout: 5 * timeout };
  execFileSync(process.execPath, ["../prisma/build/index.js", "generate", "--no-hints"], options);
  return import(join(cwd, "client/index.js"));
}

const { PrismaClient } = await generateClient();

function openPrisma7(connectionString) {
  const adapter = new PrismaPg({ connectionString });
  // Prisma's own limits would end a paused transaction before PostgreSQL does.
  const db = new PrismaClient({ adapter, transactionOptions: { timeout, maxWait: timeout } });
  return { db, close: () => db.$disconnect() };
}

describeLayer("Prisma 7", openPrisma7, {
  async "the guide's model reads the table"({ layer, lock, fenced }) {
    await fenced(lock);
    assert.deepEqual(await layer.db.semaFence.findMany(), [{ resource: lock.name, token: lock.token }]);
  },
});

describeLayer("Prisma 8", (url) => {
  const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, () => ({ models: {} }));
  const db = prisma8({ url, contract, verifyContractSignature: false });
  return { db, close: () => db.close() };
});
