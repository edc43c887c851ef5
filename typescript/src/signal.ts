// An AbortSignal whose state is brought up to date whenever it is read. It remains a native signal with its usual
// prototype, because fetch, timers and other libraries check for one.

const REFRESH = Symbol("refresh");

type LiveSignal = AbortSignal & { [REFRESH](): void };

function read<Key extends keyof AbortSignal>(signal: LiveSignal, key: Key): AbortSignal[Key] {
  signal[REFRESH]();
  return Reflect.get(Object.getPrototypeOf(signal), key, signal);
}

const properties: PropertyDescriptorMap & ThisType<LiveSignal> = {
  aborted: {
    configurable: true,
    get(this: LiveSignal) {
      return read(this, "aborted");
    },
  },
  reason: {
    configurable: true,
    get(this: LiveSignal) {
      return read(this, "reason");
    },
  },
  throwIfAborted: {
    configurable: true,
    writable: true,
    value(this: LiveSignal) {
      read(this, "throwIfAborted").call(this);
    },
  },
};

/** Returns a controller whose signal calls `refresh` before it reports its state. */
export function liveController(refresh: () => void): AbortController {
  const controller = new AbortController();
  Object.defineProperty(controller.signal, REFRESH, { value: refresh });
  Object.defineProperties(controller.signal, properties);
  return controller;
}
