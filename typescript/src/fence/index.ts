// The public fencing API, which the package exports as `fence`.

export { advance } from "./advance.js";
export type { MysqlConnection, PgClient, StatementFunction, Transaction } from "./drivers.js";
export { mysqlSchema } from "./mysql.js";
export { postgresSchema } from "./postgres.js";
