// An AbortSignal whose state is brought up to date whenever it is read. It remains a native signal, and its
// `constructor` remains AbortSignal, because fetch, timers and other libraries check for these.

const REFRESH = Symbol("refresh");
// A polyfill that the program loads later must not replace only one of these.
const Controller = AbortController;
const nativePrototype = AbortSignal.prototype;

type LiveSignal = AbortSignal & { [REFRESH]?: () => void };

function read<Key extends keyof AbortSignal>(signal: LiveSignal, key: Key): AbortSignal[Key] {
  signal[REFRESH]?.();
  return Reflect.get(nativePrototype, key, signal);
}

const prototype = {
  get aborted() {
    return read(this as LiveSignal, "aborted");
  },
  get reason() {
    return read(this as LiveSignal, "reason");
  },
  throwIfAborted() {
    read(this as LiveSignal, "throwIfAborted").call(this);
  },
};
Object.setPrototypeOf(prototype, nativePrototype);

/** Returns a controller whose signal calls `refresh` before it reports its state. */
export function liveController(refresh: () => void): AbortController {
  const controller = new Controller();
  const signal: LiveSignal = controller.signal;
  Object.setPrototypeOf(signal, prototype);
  signal[REFRESH] = refresh;
  return controller;
}
