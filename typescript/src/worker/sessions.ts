// The sessions of the worker thread: one for each distinct set of client settings.

import { monotonic } from "../clock.js";
import { Session } from "./session.js";

/** The cluster remembers a client ID for at least this long, so a shorter life would only multiply the IDs. */
const MAX_IDLE_TIME = 3_600_000;

export interface SessionEntry {
  readonly session: Session;
  /** The number of operations that are using the session. */
  users: number;
  lastUsed: number;
}

export class Sessions {
  /** The keys are the JSON of the Settings. */
  readonly #entries = new Map<string, SessionEntry>();

  constructor() {
    setInterval(() => this.#removeIdle(), MAX_IDLE_TIME).unref();
  }

  /** Returns the session for these settings, and keeps it at least until `leave`. */
  enter(settings: string): SessionEntry {
    let entry = this.#entries.get(settings);
    if (!entry) {
      entry = { session: new Session(JSON.parse(settings)), users: 0, lastUsed: 0 };
      this.#entries.set(settings, entry);
    }
    entry.users++;
    return entry;
  }

  leave(entry: SessionEntry): void {
    entry.users--;
    entry.lastUsed = monotonic();
  }

  /** Closes the connections that no call is using. */
  disconnect(): void {
    for (const { session } of this.#entries.values()) session.disconnect();
  }

  #removeIdle(): void {
    for (const [settings, { users, lastUsed }] of this.#entries) {
      if (users === 0 && monotonic() - lastUsed > MAX_IDLE_TIME) this.#entries.delete(settings);
    }
  }
}
