// Checks the arguments of `spread`, including the ranges that other calls leave to the cluster. A node would reject a shard
// only after the worker has joined, and has made the other workers hand over their shards.

import { randomBytes } from "node:crypto";
import { checkCampaign, checkOptions, DEFAULT_TTL, invalid, text } from "../arguments.js";
import { InvalidRequestError } from "../errors.js";
import type { SpreadOptions } from "../types.js";
import { groupName, MAX_OWNER_BYTES, memberOwner, shardName, workerName } from "./assignment.js";
import { formatTag, type ProcessId, thisProcess } from "./process.js";

const SPREAD_OPTIONS = ["owner", "ttl", "windDown", "atLeast", "atMost"];
const MAX_SHARDS = 1000;
const MAX_NAME_BYTES = 512;
const MIN_TTL = 100;
const MAX_DURATION = 7 * 24 * 3_600_000;

/** The valid arguments of one worker, which share no memory with the caller's, and the names that follow from them. */
export interface Plan {
  readonly name: string;
  readonly shards: readonly string[];
  readonly options: SpreadOptions;
  readonly ttl: number;
  /** The semaphore that all workers with these shards hold. */
  readonly group: string;
  /** The lock that this worker holds together with its permit. */
  readonly membership: string;
  /** This worker's owner in the group. */
  readonly member: string;
  /** The process in the tag of `member`, if it has one. */
  readonly process: ProcessId | undefined;
}

export function newPlan(name: string, list: readonly string[], options: SpreadOptions, defaultOwner: string): Plan {
  checkOptions(options, SPREAD_OPTIONS);
  checkCampaign(name, options);
  checkDurations(options);
  const { owner = defaultOwner, ttl = DEFAULT_TTL } = options;
  checkText("owner", owner, MAX_OWNER_BYTES);
  checkText("name", name, MAX_NAME_BYTES);

  const key = randomBytes(8).toString("hex");
  const membership = workerName(name, key); // longer than the name of the group
  checkText('name, followed by "/workers/" and 16 digits,', membership, MAX_NAME_BYTES);
  const shards = distinctShards(name, list);
  const group = groupName(name, shards);
  const self = thisProcess();
  const tag = self ? formatTag(self) : "";
  const member = memberOwner(owner, key + tag);
  return { name, shards, options: { ...options }, ttl, group, membership, member, process: self };
}

function distinctShards(name: string, list: readonly string[]): string[] {
  if (!Array.isArray(list)) throw invalid("shards", "an array of strings", list);
  const shards = [...new Set<string>(list)];
  if (shards.length === 0 || shards.length > MAX_SHARDS) {
    throw invalid("the number of different shards", `1 to ${MAX_SHARDS}`, shards.length);
  }
  for (const shard of shards) {
    if (typeof shard !== "string") throw invalid("each shard", "a string", shard);
    if (shard === "") throw new InvalidRequestError('shard "" must have at least one character');
    checkText(`the lock name of shard ${JSON.stringify(shard.slice(0, 100))}`, shardName(name, shard), MAX_NAME_BYTES);
  }
  return shards;
}

function checkText(argument: string, value: string, maxBytes: number): void {
  const bytes = Buffer.byteLength(text(argument, value));
  const valid = bytes > 0 && bytes <= maxBytes && !/\p{Control}/u.test(value);
  if (!valid)
    throw new InvalidRequestError(`${argument} must be 1 to ${maxBytes} bytes of UTF-8 without control characters`);
}

function checkDurations({ ttl = DEFAULT_TTL, atLeast = 0, atMost = 0 }: SpreadOptions): void {
  if (ttl < MIN_TTL) throw invalid("ttl", `at least ${MIN_TTL} ms`, ttl);
  for (const [option, value] of Object.entries({ ttl, atLeast, atMost })) {
    if (value > MAX_DURATION) throw invalid(option, "at most 7 days", value);
  }
}
