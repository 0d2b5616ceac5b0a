/** Detects the format of a value and renders it. */
import { decode, type Bytes } from "../bytes";
import { prettyPrint, isStructured } from "./json";
import { isObject, isProtobuf, manifest, type Options } from "./kubernetes/object";
import { NO_SCHEMA } from "./kubernetes/schema";
import { fromJson, isYaml } from "./yaml";

export type Format = "text" | "json" | "yaml" | "kubernetes" | "hex";

/** Returns the applicable formats, best first. */
export function formats(value: Bytes): Format[] {
  const text = decode(value);
  if (isProtobuf(value)) return isObject(value) ? ["kubernetes", "hex"] : ["hex"];
  if (isObject(value)) return ["kubernetes", "json", "text", "hex"];
  if (text === undefined || hasControls(text)) return text === undefined ? ["hex"] : ["hex", "text"];
  if (isStructured(text)) return ["json", "yaml", "text", "hex"];
  if (isYaml(text)) return ["yaml", "text", "hex"];
  return ["text", "hex"];
}

/** Renders a value as text. Returns "" for hex, which is rendered line by line. */
export function show(value: Bytes, format: Format, options: Options = { schema: NO_SCHEMA }): string {
  const text = decode(value) ?? "";
  switch (format) {
    case "json":
      return prettyPrint(text) ?? text;
    case "yaml":
      return isStructured(text) ? (fromJson(text) ?? text) : text;
    case "kubernetes":
      return manifest(value, options) ?? "";
    case "text":
      return text;
    case "hex":
      return "";
  }
}

function hasControls(text: string): boolean {
  // eslint-disable-next-line no-control-regex
  return /[\x00-\x08\x0e-\x1f]/.test(text.slice(0, 4096));
}
