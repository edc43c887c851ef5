// Recognizes access tokens and JWTs by their form, to accept them and to keep them out of messages and DNS queries.

const MAX_LENGTH = 8192;
const WHOLE = /^(sema_[\w-]{48}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}\.[\w-]+)$/;
/** It also matches a truncated JWT, but not a long name without capitals. */
const IN_TEXT = /sema_(?=[\w-]{0,47}[A-Z])[\w-]{48}|eyJ[\w-]{8,}\.eyJ[\w-]{8,}(\.[\w-]*)?/g;

export function isAccessToken(text: string): boolean {
  return text.length <= MAX_LENGTH && WHOLE.test(text);
}

export function hideAccessTokens(text: string): string {
  return text.replaceAll(IN_TEXT, "(not shown)");
}

export function containsAccessToken(text: string): boolean {
  return hideAccessTokens(text) !== text;
}
