// The body of a wait with heartbeats: one JSON object per line, of which the last is the result.
// See docs/internals/client-policy.md.

import type { IncomingMessage } from "node:http";
import type { Fields } from "../protocol.js";
import { parse } from "./decode.js";
import type { Exchange } from "./exchange.js";
import { Failure } from "./failure.js";
import { Lines } from "./lines.js";

/** What the response would have been without heartbeats. */
interface Result {
  status: number;
  retryAfter: string;
  body: Fields;
  text: string;
}

export function hasHeartbeats({ statusCode, headers }: IncomingMessage): boolean {
  const type = headers["content-type"] ?? "";
  return statusCode === 200 && type.startsWith("application/x-ndjson");
}

/** Reads the whole body. It ignores unknown lines, which later versions may add. */
export async function readHeartbeats(
  exchange: Exchange,
  response: IncomingMessage,
  onHeartbeat: (hasLeader: boolean) => void,
): Promise<Result> {
  const lines = new Lines();
  let result: Result | undefined;
  await exchange.read(response, (chunk) => {
    for (const text of lines.push(chunk)) {
      const { status, retryAfter = "", body, leader } = parse(text) ?? {};
      if (typeof status === "number") result = { status, retryAfter: String(retryAfter), body: Object(body), text };
      else if (typeof leader === "boolean") onHeartbeat(leader);
    }
  });
  if (!result) throw new Failure("the response ended without a result");
  return result;
}
