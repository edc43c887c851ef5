// Like eae0766d/api.ts, for the types that 36b6f510 added.
import type * as Now from "../../../../current/typescript/dist/cjs/index.js";
import type * as Was from "../../dist/cjs/index.js";
import type { Input, Output } from "../eae0766d/api.js";

export type Inputs = [
  Input<Was.ShardWork, Now.ShardWork, never>,
  Input<Was.SpreadOptions, Now.SpreadOptions, keyof Was.SpreadOptions>,
];

export type Outputs = [
  Output<Was.DetachableLock, Now.DetachableLock, keyof Was.DetachableLock>,
  Output<Was.ShardWorker, Now.ShardWorker, keyof Was.ShardWorker>,
];
