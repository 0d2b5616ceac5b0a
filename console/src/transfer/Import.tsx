import { useLayoutEffect, useRef } from "preact/hooks";
import { ApiError, ConnectionError } from "../api/http";
import { mayEdit } from "../api/permissions";
import { count, size } from "../text";
import { Dialog } from "../ui/Dialog";
import { FormError } from "../ui/FormError";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { words } from "../words";
import { FILE_BYTES_MAX, LineError, type Fault, type ReadOptions } from "./format";
import {
  cancelImport,
  choose,
  compare,
  Conflict,
  FileTooLarge,
  forgetFile,
  options,
  preview,
  readWith,
  step,
  write,
  type Report,
  type Step,
} from "./importing";
import { ACTIONS, type Plan } from "./plan";
import { Progress } from "./Progress";

/** Shows the import dialog while an import is open. */
export function Import() {
  return step.value ? <ImportDialog now={step.value} /> : null;
}

function ImportDialog({ now }: { now: Step }) {
  const { importing: text, cancel, close } = words.value;
  const planned = preview.value;
  const denied = planned?.puts.find(({ key }) => !mayEdit(key));
  const leave = useRef<HTMLButtonElement>(null);
  // A step can remove or disable the focused control.
  useLayoutEffect(() => {
    if (!document.activeElement?.matches("dialog :not(:disabled)")) leave.current?.focus();
  }, [now.is]);
  return (
    <Dialog title={text.title} onClose={cancelImport}>
      <form
        class="transfer"
        onSubmit={(event) => {
          event.preventDefault();
          void write();
        }}
      >
        <Source isLocked={now.is === "writing" || now.is === "finished"} />
        {(now.is === "comparing" || now.is === "writing") && (
          <Progress label={text[now.is](now.done, now.of)} done={now.done} of={now.of} />
        )}
        {now.is === "choosing" && now.error !== undefined && (
          <FormError text={`${explain(now.error)} ${text.nothingWritten}`} />
        )}
        {planned && <Preview groups={planned.groups} />}
        {denied && (
          <p class="hint error subject" role="alert">
            {text.denied} <KeyText bytes={denied.key} />
          </p>
        )}
        {now.is === "finished" && <Outcome report={now.report} />}
        <footer>
          <button ref={leave} type="button" onClick={cancelImport}>
            {now.is === "finished" ? close : cancel}
          </button>
          {now.is === "finished" && now.report.written < now.report.of && (
            <button key="again" type="button" class="primary" onClick={() => void compare(() => now.entries)}>
              {text.again}
            </button>
          )}
          {now.is === "writing" && (
            // Keeps Cancel from moving under the second click of a double click.
            <button key="busy" type="button" class="primary" disabled>
              {text.run(now.of)}
            </button>
          )}
          {planned && (
            <button
              key="run"
              type="submit"
              class={planned.groups.overwrite.count > 0 ? "danger filled" : "primary"}
              disabled={planned.puts.length === 0 || denied !== undefined}
            >
              {text.run(planned.puts.length)}
            </button>
          )}
        </footer>
      </form>
    </Dialog>
  );
}

/** Shows the file picker and the options. */
function Source({ isLocked }: { isLocked: boolean }) {
  const text = words.value.importing;
  const { overwrite, leases, encoding } = options.value;
  return (
    <>
      <label>
        <span>{text.file}</span>
        <input
          type="file"
          autofocus
          disabled={isLocked}
          onChange={({ currentTarget }) => {
            const file = currentTarget.files?.[0];
            if (file) void choose(file);
          }}
          // Without this, picking the same file again after fixing a line would not fire `change`.
          onClick={({ currentTarget }) => {
            currentTarget.value = "";
            forgetFile();
          }}
        />
      </label>
      <p class="hint dim">
        {text.limit(size(FILE_BYTES_MAX))} <code>cetera ctl import FILE</code>
      </p>
      <label>
        <span>{text.encoding}</span>
        <select
          value={encoding}
          disabled={isLocked}
          onChange={({ currentTarget }) => readWith({ encoding: currentTarget.value as ReadOptions["encoding"] })}
        >
          {Object.entries(text.encodings).map(([value, name]) => (
            <option key={value} value={value}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <label>
        <span>{text.leases}</span>
        <select
          value={leases}
          disabled={isLocked}
          onChange={({ currentTarget }) => readWith({ leases: currentTarget.value === "drop" ? "drop" : "keep" })}
        >
          <option value="keep">{text.keep}</option>
          <option value="drop">{text.drop}</option>
        </select>
      </label>
      <label class="check">
        <input
          type="checkbox"
          checked={overwrite}
          disabled={isLocked}
          onChange={({ currentTarget }) => (options.value = { ...options.value, overwrite: currentTarget.checked })}
        />
        {text.overwrite}
      </label>
      <Override option="allowPartial" faults={["partial", "countOnly"]} isLocked={isLocked} />
      <Override option="allowEmptyValues" faults={["keysOnly"]} isLocked={isLocked} />
    </>
  );
}

/** Shows an option that accepts an incomplete dump, once a file needs it. */
function Override({
  option,
  faults,
  isLocked,
}: {
  option: "allowPartial" | "allowEmptyValues";
  faults: Fault[];
  isLocked: boolean;
}) {
  const error = step.value?.is === "choosing" ? step.value.error : undefined;
  const isSet = options.value[option];
  if (!isSet && !(error instanceof LineError && faults.includes(error.fault))) return null;
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={isSet}
        disabled={isLocked}
        onChange={({ currentTarget }) => readWith({ [option]: currentTarget.checked })}
      />
      {words.value.importing[option]}
    </label>
  );
}

function Preview({ groups }: Pick<Plan, "groups">) {
  const { importing: text, live } = words.value;
  return (
    <section class="preview" aria-label={text.preview} aria-live="polite">
      {ACTIONS.map((action) => {
        const { count: keys, examples } = groups[action];
        const title = (
          <>
            {text.actions[action]} <strong>{count(keys)}</strong>
          </>
        );
        return keys === 0 ? (
          <p key={action} class="dim">
            {title}
          </p>
        ) : (
          <details key={action}>
            <summary>{title}</summary>
            <ul class="subject" tabIndex={0} aria-label={text.actions[action]}>
              {examples.map((key) => (
                <li key={key}>
                  <KeyText bytes={key} />
                </li>
              ))}
              {keys > examples.length && <li class="dim">{live.moreKeys(keys - examples.length)}</li>}
            </ul>
          </details>
        );
      })}
    </section>
  );
}

function Outcome({ report: { written, of, skipped, next, uncertain, isCancelled, error } }: { report: Report }) {
  const text = words.value.importing;
  if (next === undefined) {
    return (
      <p class="message done" role="alert">
        {text.done(written)} {skipped > 0 && text.skipped(skipped)}
      </p>
    );
  }
  return (
    <div class={`message ${isCancelled ? "warn" : "error"}`} role="alert">
      <strong>{text.partial(written, of)}</strong>
      <p>
        {isCancelled ? text.cancelled : explain(error)} {uncertain > 0 && text.uncertain(uncertain)}
      </p>
      <div class="subject">
        {text.stoppedAt} <KeyText bytes={next} />
      </div>
    </div>
  );
}

function explain(error: unknown): string {
  const text = words.value.importing;
  if (error instanceof LineError) return text.line(error.line, text.faults[error.fault](error.detail));
  if (error instanceof FileTooLarge) return text.tooLarge(size(FILE_BYTES_MAX));
  if (error instanceof Conflict) return text.conflict;
  if (error instanceof ConnectionError) return text.lost;
  if (error instanceof ApiError && error.isForbidden) return text.forbidden;
  return reason(error).replace(/\.?$/, ".");
}
