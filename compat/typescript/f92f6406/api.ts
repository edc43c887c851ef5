// Like eae0766d/api.ts, for the types that f92f6406 added.
import type * as Now from "../../../../current/typescript/dist/cjs/index.js";
import type * as Was from "../../dist/cjs/index.js";
import type { Input, Output } from "../eae0766d/api.js";

export type Inputs = [Input<Was.fence.StatementFunction, Now.fence.StatementFunction, never>];

export type Outputs = [Output<Was.AcquiredLock, Now.AcquiredLock, keyof Was.AcquiredLock>];
