// Like eae0766d/api.ts, for the types that 4e0889fc added.
import type * as Now from "../../../../current/typescript/dist/cjs/index.js";
import type * as Was from "../../dist/cjs/index.js";
import type { Input, Output } from "../eae0766d/api.js";

export type Inputs = [Input<Was.CampaignOptions, Now.CampaignOptions, keyof Was.CampaignOptions>];

export type Outputs = [Output<Was.Election, Now.Election, keyof Was.Election>];
