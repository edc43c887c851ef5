import { readFile } from "node:fs/promises";
import type { SecureContext } from "node:tls";
import { monotonic } from "../clock.js";
import { messageOf, UnauthenticatedError } from "../errors.js";
import { decodeToken, isPem, type Settings } from "../settings.js";
import { decodePem, secureContext } from "../tls.js";
import { awaitAtMost } from "./sync.js";
import { RELOAD_PATIENCE } from "./timeouts.js";

const MAX_AGE = 1000;

/** The access token and the TLS context. Their files may be replaced while the program runs. */
export class Credentials {
  token: string | undefined;
  context: SecureContext | undefined;
  readonly #settings: Settings;
  #pem = "";
  #failure = "reading the files takes too long";
  #loading: Promise<void> | undefined;
  #started = Number.NEGATIVE_INFINITY;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.token = settings.token;
  }

  /** Reloads the files if they may have changed. While they are missing or invalid, the last values stay in use. */
  async refresh(deadline: number): Promise<void> {
    const { tokenFile, ca, cert } = this.#settings;
    if (!tokenFile && !ca && !cert) return;
    const loaded = () => (!tokenFile || this.token) && (!(ca || cert) || this.context);
    if (!this.#loading && monotonic() - this.#started > MAX_AGE) {
      this.#started = monotonic();
      this.#loading = Promise.allSettled([this.#loadToken(), this.#loadTls()]).then((results) => {
        this.#loading = undefined;
        const failed = results.find((result) => result.status === "rejected");
        if (failed) this.#failure = failed.reason.code ?? messageOf(failed.reason);
      });
    }
    const until = loaded() ? this.#started + RELOAD_PATIENCE : deadline;
    if (this.#loading) await awaitAtMost(until - monotonic(), this.#loading);
    if (!loaded()) throw new UnauthenticatedError(`cannot load the token file or the TLS files: ${this.#failure}`);
  }

  async #loadToken(): Promise<void> {
    if (this.#settings.tokenFile) this.token = decodeToken(await readFile(this.#settings.tokenFile));
  }

  async #loadTls(): Promise<void> {
    const read = (source?: string) => (source && !isPem(source) ? readFile(source).then(decodePem) : source);
    const [ca, cert, key] = await Promise.all([this.#settings.ca, this.#settings.cert, this.#settings.key].map(read));
    const pem = [ca, cert, key].join("");
    if (pem === this.#pem) return;
    this.context = secureContext({ ca, cert, key });
    this.#pem = pem;
  }
}
