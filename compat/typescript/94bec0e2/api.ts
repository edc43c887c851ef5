// Like eae0766d/api.ts, for the type that 94bec0e2 added.
import type * as Now from "../../../../current/typescript/dist/cjs/index.js";
import type * as Was from "../../dist/cjs/index.js";
import type { Input } from "../eae0766d/api.js";

export type Inputs = [Input<Was.Work<number>, Now.Work<number>, never>];
