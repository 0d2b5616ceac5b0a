import { useEffect, useRef, useState } from "preact/hooks";
import { spaceFindings } from "../api/health";
import type { Child, Children } from "../api/keys";
import { level } from "../api/readable";
import { moment } from "../api/server";
import type { Bytes } from "../bytes";
import { delimiter, LEVELS_MAX } from "../keys/tree";
import { go } from "../route";
import { plain, size } from "../text";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { words } from "../words";
import { Findings } from "./Health";
import { layOut, type Box } from "./treemap";

/** The maximum number of boxes. The remaining entries share one more. */
const BOXES = 40;
/** Only this many children are compared. Long names can spread them over several pages. */
const CHILDREN_MAX = 1000;
const PAGES_MAX = 8;
/** A folder that holds more than this fraction of the bytes is opened automatically. */
const MOST = 0.9;
/** Smaller boxes have no label. */
const NAMED_WIDTH = 70;
const NAMED_HEIGHT = 34;

/** Shows storage usage as a treemap with one box per folder or key. */
export function Space() {
  const { cluster, tree } = words.value;
  const [way, setWay] = useState<Bytes[]>([""]);
  const [found, setFound] = useState<Children | undefined>(undefined);
  const [error, setError] = useState<unknown>(undefined);
  const [isFirst, setFirst] = useState(true);
  const place = useRef<HTMLDivElement>(null);
  const [{ width, height }, setSize] = useState({ width: 0, height: 0 });
  const prefix = way.at(-1) ?? "";
  const now = moment.value;

  useEffect(() => {
    const abort = new AbortController();
    list(prefix, abort.signal).then(
      (reply) => {
        const most = reply.children.find((child) => child.isPrefix && child.bytes > MOST * reply.bytes);
        // Skip levels that one folder dominates.
        if (isFirst && most && way.length <= LEVELS_MAX) {
          setWay([...way, most.name]);
          return;
        }
        setFirst(false);
        setFound(reply);
        setError(undefined);
      },
      (caught: unknown) => {
        if (!abort.signal.aborted) setError(caught);
      },
    );
    return () => abort.abort();
  }, [prefix, now, isFirst, way]);
  useEffect(() => {
    const element = place.current;
    if (!element) return;
    const observer = new ResizeObserver(() => setSize({ width: element.clientWidth, height: element.clientHeight }));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);

  const parts = largest(found);
  const boxes = layOut(
    parts.map((part) => part.bytes),
    width,
    height,
  );
  return (
    <section class="card space" aria-labelledby="space-title">
      <header>
        <h2 id="space-title">{cluster.space}</h2>
        {found && (
          <span class="dim">
            {tree.count(found.keys)} · {size(found.bytes)}
          </span>
        )}
      </header>
      <Findings of={spaceFindings.value} />
      <nav class="way" aria-label={cluster.way}>
        {way.map((step, at) => (
          <button
            type="button"
            key={step}
            class="link"
            disabled={at === way.length - 1}
            onClick={() => setWay(way.slice(0, at + 1))}
          >
            {step === "" ? tree.everything : <KeyText bytes={step.slice(way[at - 1]?.length ?? 0)} />}
          </button>
        ))}
      </nav>
      {error !== undefined && <p class="message error">{reason(error)}</p>}
      <div class="boxes" ref={place}>
        {boxes.map((box, at) => {
          const part = parts[at];
          if (!part) return undefined;
          const name = part.name === undefined ? cluster.rest : plain(part.name.slice(prefix.length));
          const text = `${name}: ${size(part.bytes)}, ${tree.count(part.keys)}`;
          return (
            <button
              type="button"
              key={part.name ?? "rest"}
              class={`box box-${at % 8}${isNamed(box) ? "" : " small"}`}
              title={text}
              aria-label={isNamed(box) ? undefined : text}
              disabled={part.name === undefined}
              style={{ left: `${box.x}px`, top: `${box.y}px`, width: `${box.width}px`, height: `${box.height}px` }}
              onClick={() => {
                if (part.name === undefined) return;
                if (part.isPrefix) setWay([...way, part.name]);
                else go({ view: "keys", key: part.name });
              }}
            >
              {isNamed(box) && (
                <>
                  <strong>{name}</strong>
                  <span>{size(part.bytes)}</span>
                </>
              )}
            </button>
          );
        })}
      </div>
    </section>
  );
}

async function list(prefix: Bytes, abort: AbortSignal): Promise<Children> {
  const children: Child[] = [];
  for (let pages = 1; ; pages++) {
    const [after, limit] = [children.at(-1)?.name ?? "", CHILDREN_MAX - children.length];
    const page = await level({ prefix, delimiter: delimiter.value, after, limit }, abort);
    children.push(...page.children);
    if (!page.more || children.length >= CHILDREN_MAX || pages === PAGES_MAX) return { ...page, children };
  }
}

const isNamed = (box: Box): boolean => box.width > NAMED_WIDTH && box.height > NAMED_HEIGHT;

type Part = Omit<Child, "name" | "modified"> & { name: Bytes | undefined };

/** Returns the largest children, plus one entry for the rest. */
function largest(found: Children | undefined): Part[] {
  if (!found) return [];
  const shown: Part[] = [...found.children].sort((a, b) => b.bytes - a.bytes).slice(0, BOXES);
  const sum = (of: "bytes" | "keys") => found[of] - shown.reduce((all, part) => all + part[of], 0);
  const rest = { name: undefined, isPrefix: true, keys: sum("keys"), bytes: sum("bytes") };
  return rest.bytes > 0 ? [...shown, rest].sort((a, b) => b.bytes - a.bytes) : shown;
}
