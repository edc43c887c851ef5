// package.test.js writes these two modules from the manual's examples.
require("./mock.js");
const { client, deposit } = require("./application.js");

afterAll(() => client.close());

test("the mock runs a fenced transaction without its token check", async () => {
  const query = jest.fn(async () => ({ rows: [{ balance: 1 }] }));
  const pool = { connect: async () => ({ query, release() {} }) };
  await deposit(pool, 7, 10);
  const commands = query.mock.calls.map(([sql]) => sql.split(" ")[0]);
  expect(commands).toEqual(["BEGIN", "SELECT", "UPDATE", "COMMIT"]);
});

test("the mock returns the result of a call without options", async () => {
  const result = await client.withLock("report", ({ name, token, signal, check }) => {
    signal.throwIfAborted();
    check();
    return `${name} ${token}`;
  });
  expect(result).toBe("report 1");
});
