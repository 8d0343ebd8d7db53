/**
 * Passes OpenTelemetry's trace context to a run, and from a run to its steps.
 *
 * This imports nothing of OpenTelemetry. All versions 1 of `@opentelemetry/api` keep what the
 * application has registered under one global symbol, which also works in a bundle.
 */

type Headers = Record<string, string>;

interface Registered {
  context?: {
    active(): unknown;
    with<T>(context: unknown, code: () => T): T;
  };
  propagation?: {
    inject(context: unknown, carrier: Headers, setter: typeof SETTER): void;
    extract(context: unknown, carrier: Readonly<Headers>, getter: typeof GETTER): unknown;
  };
}

const API = Symbol.for("opentelemetry.js.api.1");
/** The engine stores no more, and a proxy may refuse a request with much larger headers. */
const CHARACTERS_MAX = 4096;
const HEADER_VALUE = /^[ -~]*$/;

const SETTER = {
  set(carrier: Headers, name: string, value: string): void {
    if (HEADER_VALUE.test(value)) carrier[name.toLowerCase()] = value;
  },
};
const GETTER = {
  keys: (carrier: Readonly<Headers>): string[] => Object.keys(carrier),
  get: (carrier: Readonly<Headers>, name: string) => carrier[name.toLowerCase()],
};

function registered(): Registered {
  return Reflect.get(globalThis, API) ?? {};
}

/** Returns the headers of the active trace context. Without OpenTelemetry, there are none. */
export function traceHeaders(): Headers {
  const { context, propagation } = registered();
  const headers: Headers = {};
  if (!context || !propagation) return headers;
  try {
    propagation.inject(context.active(), headers, SETTER);
  } catch {
    // A broken propagator must not fail a call.
  }
  if (Object.entries(headers).flat().join("").length <= CHARACTERS_MAX) return headers;
  return headers.traceparent ? { traceparent: headers.traceparent } : {};
}

/** Calls `code` with the trace context of the headers active, so that its spans become part of it. */
export function inTrace<T>(headers: Readonly<Headers>, code: () => T): T {
  if (Object.keys(headers).length === 0) return code();
  const { context, propagation } = registered();
  if (!context || !propagation) return code();
  let parent: unknown;
  try {
    parent = propagation.extract(context.active(), headers, GETTER);
  } catch {
    return code(); // A broken propagator must not fail a step.
  }
  return context.with(parent, code);
}
