// Like eae0766d/api.ts, for the types that c558840e added.
import type * as Now from "../../../../current/typescript/dist/cjs/index.js";
import type * as Was from "../../dist/cjs/index.js";
import type { Input, Output } from "../eae0766d/api.js";

export type Inputs = [
  Input<Was.fence.MysqlConnection, Now.fence.MysqlConnection, keyof Was.fence.MysqlConnection>,
  Input<Was.fence.PgClient, Now.fence.PgClient, keyof Was.fence.PgClient>,
  Input<Was.fence.Transaction, Now.fence.Transaction, keyof Was.fence.Transaction>,
];

export type Outputs = [Output<Was.StaleTokenError, Now.StaleTokenError, keyof Was.StaleTokenError>];
