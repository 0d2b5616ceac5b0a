/** Loads the schema of the built-in kinds, which `console/kubernetes/generator` derives from k8s.io/api. */
import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";

export interface Schema {
  /** The message of each kind, by a name such as `apps/v1/Deployment`. */
  kinds: Record<string, string>;
  messages: Record<string, Message>;
}

/** A message's fields, by protobuf field number. */
export type Message = Record<number, Definition>;

/**
 * The name is the field's JSON name, or empty for an inline struct. The type names a scalar or a message, after `*` for
 * a pointer, `[]` for a list or `{}` for a map.
 */
export type Definition = [name: string, type: string, omit: "" | "omitempty" | "omitzero"];

/** Without a schema, every field is shown by number. */
export const NO_SCHEMA: Schema = { kinds: {}, messages: {} };

/** A stalled request must not hide the value forever. */
const TIMEOUT_MS = 15_000;

const schema = signal(NO_SCHEMA);
const status = signal<"unused" | "loading" | "loaded" | "failed">("unused");

/** Fetches the schema. Unlike a failed `import()`, a failed request can be retried without reloading the page. */
export async function load(): Promise<void> {
  if (status.value === "loading" || status.value === "loaded") return;
  status.value = "loading";
  try {
    const response = await fetch("kubernetes.json", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const { kinds, messages } = (await response.json()) as Partial<Schema>;
    if (kinds && messages) schema.value = { kinds, messages };
    status.value = kinds && messages ? "loaded" : "failed";
  } catch {
    status.value = "failed";
  }
}

/** Returns the schema, and loads it when a component first needs it. */
export function useSchema(isNeeded: boolean) {
  useEffect(() => {
    if (isNeeded) void load();
  }, [isNeeded]);
  const now = isNeeded ? status.value : "loaded";
  return { schema: schema.value, isLoading: now === "unused" || now === "loading", hasFailed: now === "failed" };
}
