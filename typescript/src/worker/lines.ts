import { MAX_BODY } from "./exchange.js";
import { Failure } from "./failure.js";

/** Splits a body that arrives in chunks into lines. */
export class Lines {
  #incomplete = "";

  /** Returns the lines that a chunk completes, without their line feeds. */
  push(chunk: string): string[] {
    this.#incomplete += chunk;
    if (this.#incomplete.length > MAX_BODY) throw new Failure("a line of the response is too large");
    if (!chunk.includes("\n")) return [];
    const lines = this.#incomplete.split("\n");
    this.#incomplete = lines.pop() ?? "";
    return lines;
  }
}
