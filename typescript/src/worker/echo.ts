// A result belongs to its request. A faulty proxy or connection pool can deliver the response to another request, and
// a lease that started from it would give a lock two holders.

import type { Fields } from "../protocol.js";
import type { Request } from "./calls.js";

/** Reports whether a result repeats the values of the request. A field that it omits is not compared. */
export function echoesRequest(path: string | undefined, request: Request, result: Fields): boolean {
  if (path === "/v1/acquire") {
    return result.status === "ACQUIRED" ? isOwnGrant(request, result) : isOwnRefusal(request, result);
  }
  if (path === "/v1/touch" || path === "/v1/release") {
    return matches(request.name, result.name) && matches(request.token, result.token);
  }
  return true;
}

function matches(sent: string | undefined, echoed: unknown): boolean {
  if (!sent || !echoed) return true;
  return sent === String(echoed);
}

function isOwnGrant(request: Request, grant: Fields): boolean {
  if (!matches(request.name, grant.name) || !matches(request.owner, grant.owner)) return false;
  // A node that accepts further names always lists them.
  if (!request.also && !grant.also) return true;
  return sortedNames(request.also) === sortedNames(grant.also);
}

/** A refusal has the name that blocks the request. */
function isOwnRefusal({ name, also = [] }: Request, refusal: Fields): boolean {
  return matches(name, refusal.name) || also.some((part) => part.name === refusal.name);
}

function sortedNames(parts: unknown): string {
  const names = Array.isArray(parts) ? parts.map((part) => part?.name) : [];
  return JSON.stringify(names.sort());
}
