import assert from "node:assert/strict";
import { EntitySchema, MikroORM } from "@mikro-orm/postgresql";
import { fence } from "../../dist/index.js";
import { describeLayer } from "../layer-cases.js";

const Account = new EntitySchema({
  name: "Account",
  properties: { id: { type: "number", primary: true }, balance: { type: "number" } },
});

async function open(clientUrl) {
  const orm = await MikroORM.init({ clientUrl, entities: [Account] });
  const em = orm.em.fork();
  return { db: em, em, close: () => orm.close() };
}

describeLayer("MikroORM", open, {
  async "reloads an entity that was loaded before the check"({ db, layer, lock, transaction, statementsOf }) {
    await layer.em.findOneOrFail(Account, 1);
    await db.setBalance(1, 10);
    await transaction(async (tx) => {
      await fence.advance(statementsOf(tx), lock);
      const account = await tx.findOneOrFail(Account, 1);
      account.balance = Number(account.balance) + 1;
    });
    assert.equal(await db.balance(1), 11);

    // The request's entity manager must not write its copy again, without a check.
    await db.setBalance(1, 20);
    await layer.em.flush();
    assert.equal(await db.balance(1), 20);
  },
});
