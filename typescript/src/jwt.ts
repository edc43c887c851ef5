// Recognizes JWTs by their form, to accept them as tokens and to keep them out of messages and DNS queries.

const MAX_LENGTH = 8192;
const WHOLE = /^eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+$/;
/** It also matches a truncated JWT. */
const IN_TEXT = /eyJ[\w-]{8,}\.eyJ[\w-]{8,}(\.[\w-]*)?/g;

export function isJwt(text: string): boolean {
  return text.length <= MAX_LENGTH && WHOLE.test(text);
}

export function hideJwts(text: string): string {
  return text.replaceAll(IN_TEXT, "(not shown)");
}

export function containsJwt(text: string): boolean {
  return hideJwts(text) !== text;
}
