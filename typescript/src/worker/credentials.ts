import type { SecureContext } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import { monotonic } from "../clock.js";
import { messageOf, UnauthenticatedError } from "../errors.js";
import { readLimited } from "../files.js";
import { decodeToken, isPem, type Settings } from "../settings.js";
import { decodePem, nextExpiry, type Pem, secureContext } from "../tls.js";
import { emitWarning } from "./report.js";
import { awaitAtMost } from "./sync.js";
import { RELOAD_PATIENCE } from "./timeouts.js";

const MAX_AGE = 1000;

/** The access token and the TLS context. Their files may be replaced while the program runs. */
export class Credentials {
  token: string | undefined;
  readonly #settings: Settings;
  #tls: { pem: Pem; context: SecureContext; expiry: number } | undefined;
  #failure = "reading the files takes too long";
  #hasWarned = false;
  #loading: Promise<void> | undefined;
  #started = Number.NEGATIVE_INFINITY;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.token = settings.token;
  }

  get context(): SecureContext | undefined {
    if (this.#tls && Date.now() > this.#tls.expiry) this.#use(this.#tls.pem);
    return this.#tls?.context;
  }

  /** If this is false, `refresh` would do nothing. */
  get needsRefresh(): boolean {
    const { tokenFile, ca, cert } = this.#settings;
    if (!tokenFile && !ca && !cert) return false;
    return this.#loading !== undefined || this.#isOld() || !this.#isLoaded();
  }

  /** Reloads the files if they may have changed. While they are missing or invalid, the last values stay in use. */
  async refresh(deadline: number): Promise<void> {
    if (!this.needsRefresh) return;
    if (!this.#loading && this.#isOld()) this.#loading = this.#load();
    if (this.#loading) {
      const until = this.#isLoaded() ? this.#started + RELOAD_PATIENCE : deadline;
      await awaitAtMost(until - monotonic(), this.#loading);
    }
    if (!this.#isLoaded()) {
      throw new UnauthenticatedError(`cannot load the token file or the TLS files: ${this.#failure}`);
    }
  }

  #isOld(): boolean {
    return monotonic() - this.#started > MAX_AGE;
  }

  #isLoaded(): boolean {
    const { tokenFile, ca, cert } = this.#settings;
    if (tokenFile && !this.token) return false;
    const needsContext = Boolean(ca || cert);
    return !needsContext || this.#tls !== undefined;
  }

  async #load(): Promise<void> {
    this.#started = monotonic();
    const wasLoaded = this.#isLoaded();
    const results = await Promise.allSettled([this.#loadToken(), this.#loadTls()]);
    this.#loading = undefined;
    const failed = results.find((result) => result.status === "rejected");
    if (!failed) {
      this.#hasWarned = false;
      return;
    }
    this.#failure = failed.reason.code ?? messageOf(failed.reason);
    if (wasLoaded && !this.#hasWarned) {
      this.#hasWarned = true;
      emitWarning(`cannot load the token file or the TLS files, keeping the previous credentials: ${this.#failure}`);
    }
  }

  async #loadToken(): Promise<void> {
    if (this.#settings.tokenFile) this.token = decodeToken(await readLimited("tokenFile", this.#settings.tokenFile));
  }

  async #loadTls(): Promise<void> {
    const sources = [this.#settings.ca, this.#settings.cert, this.#settings.key];
    const [ca, cert, key] = await Promise.all(sources.map(readPem));
    const pem = { ca, cert, key };
    if (!isDeepStrictEqual(pem, this.#tls?.pem)) this.#use(pem);
  }

  #use(pem: Pem): void {
    const expiry = nextExpiry(pem.ca); // read first, so that no certificate expires unnoticed in between
    this.#tls = { pem, context: secureContext(pem), expiry };
  }
}

/** Returns the PEM text of a setting, which is either that text or a path. */
async function readPem(source: string | undefined): Promise<string | undefined> {
  if (!source || isPem(source)) return source;
  return decodePem(await readLimited(source, source));
}
