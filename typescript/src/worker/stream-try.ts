import { monotonic } from "../clock.js";
import type { Fields } from "../protocol.js";
import type { Call } from "./call.js";
import type { Request } from "./calls.js";
import { Failure } from "./failure.js";
import { interpretBody } from "./response.js";
import type { Route, Streams } from "./streams.js";
import { MIN_SWITCH_TIME } from "./timeouts.js";
import { Try } from "./try.js";

/** A try on an Exchange stream. A wait ends as soon as it has a queue position, so it needs no sign of life. */
export class StreamTry extends Try {
  readonly response: Promise<Fields>;
  readonly sentAt = this.began;
  readonly #stream: Route["stream"];
  readonly #id: number;

  constructor(streams: Streams, { stream, kind, clientId }: Route, call: Call) {
    super(stream.node);
    const { id, answer } = stream.send(kind, call.fields as Request, clientId);
    this.#stream = stream;
    this.#id = id;
    this.response = answer.then(({ status, body, leader }) => {
      if (status < 500) {
        this.node.latency.record(monotonic() - this.began);
        stream.noteResult();
      }
      if (leader) this.leader = streams.findLeader(leader);
      try {
        return interpretBody(status, undefined, body, call);
      } catch (error) {
        if (!(error instanceof Failure)) throw error;
        if (error.fault === "request") stream.noteMissingResult(this.began);
        // After an invalid response, the stream may be out of step with its calls.
        if (error.fault === "node") stream.end(true);
        throw error;
      }
    });
  }

  abort(): void {
    // A program with short timeouts cancels every call before it is late.
    const hasWaited = monotonic() - this.began >= MIN_SWITCH_TIME;
    if (hasWaited) this.#stream.noteMissingResult(this.began);
    this.#stream.cancel(this.#id);
  }

  override suspect(): void {
    this.#stream.noteMissingResult(this.began);
    this.#stream.suspect(this.began);
  }
}
