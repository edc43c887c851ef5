// The meaning of a response. See docs/clients/http.md.

import {
  DeniedError,
  InvalidRequestError,
  LimitReachedError,
  NotHeldError,
  type SemaError,
  UnauthenticatedError,
  UpgradingError,
} from "../errors.js";
import { lossError } from "../lease.js";
import type { Fields } from "../protocol.js";
import type { Request } from "./calls.js";
import { parse } from "./decode.js";
import { echoesRequest } from "./echo.js";
import { Failure, HTTP1_REQUIRED } from "./failure.js";

/** The error codes that are final. A request that gets one has had no effect. */
const ERRORS = new Map<unknown, typeof SemaError>([
  ["INVALID", InvalidRequestError],
  ["UNAUTHENTICATED", UnauthenticatedError],
  ["DENIED", DeniedError],
  ["NOT_FOUND", NotHeldError],
  ["NOT_HELD", NotHeldError],
  ["ATTEMPT_FINISHED", NotHeldError],
  ["LIMIT", LimitReachedError],
  ["UPGRADING", UpgradingError],
  ["NO_SUCH_PATH", UpgradingError],
  ["METHOD_NOT_ALLOWED", UpgradingError],
]);

/** The other error codes that mean that a request had no effect, unless it was waiting in a queue. */
const WITHOUT_EFFECT = ["NOT_LEADER", "OVERLOADED", "CLOSED"];

export interface Expectation {
  /** The request, whose values a result must repeat. */
  path?: string;
  fields?: object;
  /** The lock, for error messages. */
  lockName?: string | undefined;
  /** The request waits in a queue. */
  waits?: boolean;
  /** Reports whether a body without an error has the form of a result. */
  accept(body: Fields, status: number): boolean;
}

/** Returns the decoded body, or throws. Only a node's response counts, because a proxy cannot know the outcome. */
export function interpret(
  status: number,
  retryHeader: string | undefined,
  text: string,
  expected: Expectation,
): Fields {
  return interpretBody(status, retryHeader, parse(text), expected, text);
}

/** Like `interpret`, for a body that is already decoded from `text`. */
export function interpretBody(
  status: number,
  retryHeader: string | undefined,
  body: Fields | undefined,
  expected: Expectation,
  text = "",
): Fields {
  const error = Object(body?.error);
  const isFromGrpcServer = status === 415 && !text;
  if (isFromGrpcServer || error.code === "HTTP1_REQUIRED") throw new Failure(HTTP1_REQUIRED, { maybeApplied: false });
  if (typeof error.code === "string" && typeof error.message === "string") {
    throw toError(error, parseRetryAfter(retryHeader), expected);
  }
  if (!body || !expected.accept(body, status)) {
    throw new Failure(`invalid response with HTTP status ${status}: ${JSON.stringify(text.slice(0, 80))}`);
  }
  if (!echoesRequest(expected.path, expected.fields as Request, body)) {
    throw new Failure("the response belongs to another request: check any proxy between the client and the node");
  }
  return body;
}

function parseRetryAfter(seconds = ""): number {
  return /^\d{1,9}$/.test(seconds) ? Number(seconds) * 1000 : 0;
}

interface NodeError {
  code: string;
  message: string;
  reason?: unknown;
}

/** Returns a SemaError if the call must end, and a Failure if another try may succeed. */
function toError({ code, message, reason }: NodeError, retryAfter: number, { lockName, waits }: Expectation): Error {
  const type = ERRORS.get(code);
  if (!type) {
    const maybeApplied = waits === true || !WITHOUT_EFFECT.includes(code);
    return new Failure(`${code}: ${message}`, { maybeApplied, fault: faultOf(code), retryAfter, fromNode: true });
  }
  if (type === NotHeldError && reason) return lossError(lockName ?? "", reason === "maximum" ? "maximum" : "revoked");
  if (code === "NO_SUCH_PATH") {
    return new UpgradingError(`the node does not support the request: upgrade all nodes (${message})`, { lockName });
  }
  const details: { lockName?: string; retryAfter?: number } = {};
  if (lockName) details.lockName = lockName;
  if (retryAfter) details.retryAfter = retryAfter;
  return new type(message, details);
}

function faultOf(code: string): Failure["fault"] {
  if (code === "CLOSED") return "node";
  if (code === "OVERLOADED") return "cluster";
  return "request";
}
