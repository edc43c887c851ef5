// Like eae0766d/api.ts, for the types that 94fc6ebe added.
import type * as Now from "../../../../current/typescript/dist/cjs/index.js";
import type * as Was from "../../dist/cjs/index.js";
import type { Input, Output } from "../eae0766d/api.js";

export type Inputs = [
  Input<Was.CloseOptions, Now.CloseOptions, keyof Was.CloseOptions>,
  Input<Was.RunCoordinatorOptions, Now.RunCoordinatorOptions, keyof Was.RunCoordinatorOptions>,
  Input<Was.WaitOptions, Now.WaitOptions, keyof Was.WaitOptions>,
];

export type Outputs = [Output<Was.RunCoordinator, Now.RunCoordinator, keyof Was.RunCoordinator>];
