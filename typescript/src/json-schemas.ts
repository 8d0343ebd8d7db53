/** The JSON Schemas of definitions, which the OpenAPI document and the web UI's forms show. */

import type { AnyWorkflow } from "./definitions.js";
import type { CallSchemas } from "./host/protocol.js";
import { accepts, type Schema } from "./schema.js";
import { shared } from "./shared.js";
import { encode, type Json } from "./values.js";

interface Message {
  kind: "signal" | "query" | "update";
  name: string;
  schema: Schema<unknown> | undefined;
}

/** Code may define a message anew at each call. */
const MESSAGES_MAX = 1000;
/** Without the second option, zod refuses a whole schema for one field such as a `Date`. */
const OPTIONS = { target: "draft-2020-12", libraryOptions: { unrepresentable: "any" } };
/** The keywords whose keys are names or data. */
const DICTIONARIES = ["properties", "patternProperties", "$defs", "const"];

/** An engine is told only of its workflows, so the definitions of messages add themselves here. */
const messages = shared("messages", (): Message[] => []);

/** Notes a message for the engines that open later, and returns it. */
export function declared<T extends Message>(message: T): T {
  if (message.schema && messages.length < MESSAGES_MAX) messages.push(message);
  return message;
}

/** Returns the field `schemas` of the message `open`. */
export function schemasOf(workflows: readonly AnyWorkflow[]): CallSchemas[] {
  const ofWorkflows = workflows.flatMap((one): CallSchemas[] => {
    const input = jsonSchemaOf(one?.schema);
    if (!input) return [];
    const { name, version, schema } = one;
    return [{ kind: "workflow", name, version, input, optional: accepts(schema, undefined) }];
  });
  const ofMessages = new Map<string, CallSchemas>();
  for (const { kind, name, schema } of messages) {
    const [key, input] = [`${kind} ${name}`, jsonSchemaOf(schema)];
    const earlier = ofMessages.get(key);
    // One route serves a name for all workflows, so it has a type only if they agree.
    const agrees = !earlier || JSON.stringify(earlier.input) === JSON.stringify(input);
    ofMessages.set(key, { kind, name, input: agrees ? input : undefined });
  }
  return [...ofWorkflows, ...[...ofMessages.values()].filter(({ input }) => input)];
}

/** Returns what a schema accepts, if its library implements Standard JSON Schema and can say that. */
function jsonSchemaOf(schema: Schema<unknown> | undefined): Record<string, Json> | undefined {
  try {
    const given: unknown = Object(schema?.["~standard"]).jsonSchema?.input(OPTIONS);
    if (typeof given !== "object" || given === null || Array.isArray(given)) return undefined;
    const json = withoutDefaults(JSON.parse(JSON.stringify(given)));
    encode(json); // Throws for what the host could not read.
    return json as Record<string, Json>;
  } catch {
    return undefined; // The schema still checks values, so the engine must open.
  }
}

/** A library prints one draw of a default such as a new UUID, which a generated client would repeat. */
function withoutDefaults(json: Json, isDictionary = false): Json {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map((item) => withoutDefaults(item));
  return Object.fromEntries(
    Object.entries(json)
      .filter(([key]) => isDictionary || key !== "default")
      .map(([key, item]) => [
        key,
        withoutDefaults(item, !isDictionary && DICTIONARIES.includes(key)),
      ]),
  );
}
