import { useId, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { get, put, SAME_LEASE, type Pair, type Written } from "../api/keys";
import { mayEdit } from "../api/permissions";
import { announceWrite } from "../api/server";
import { decode, encode, fromArray } from "../bytes";
import { go } from "../route";
import { hexId, size } from "../text";
import { Dialog } from "../ui/Dialog";
import { isComposing } from "../ui/keyboard";
import { KeyText } from "../ui/KeyText";
import { reason, notify } from "../ui/notice";
import { isStructured, prettyPrint } from "../value/json";
import { canWrap, fitsEditor } from "../value/layout";
import { FormError } from "../ui/FormError";
import { words } from "../words";
import { Difference } from "./Difference";
import { change, editing, formOf, from, isDirty, valueOf, type Draft, type Lifetime } from "./editing";
import { putWithNewLease } from "./leasedPut";

/** The key as another client left it; `now` is `undefined` if it was deleted. */
interface Conflict {
  now: Pair | undefined;
}

const close = (): void => void (editing.value = undefined);

/** Shows the edit dialog while there is a draft. */
export function Edit() {
  return editing.value && <Form draft={editing.value} />;
}

/** Edits a key. Saving reports a conflict if the key changed after it was read. */
function Form({ draft }: { draft: Draft }) {
  const { edit, cancel, key: keyWords } = words.value;
  const { pair, base, name, text, file, lifetime, seconds } = draft;
  const id = useId();
  const [conflict, setConflict] = useState<Conflict | undefined>(undefined);
  const [error, setError] = useState<string | undefined>(undefined);
  const [isBusy, setBusy] = useState(false);
  const [isLeaving, setLeaving] = useState(false);

  const key = pair?.key ?? encode(name);
  const was = base?.value ?? "";
  const form = useMemo(() => formOf(was), [was]);
  const value = valueOf(draft);
  const lines = useMemo(() => (isStructured(text) ? prettyPrint(text) : undefined), [text]);
  const wraps = useMemo(() => form === "hex" || canWrap(text), [form, text]);
  const wasJson = useMemo(() => isStructured(decode(was) ?? ""), [was]);

  const isForbidden = key !== "" && !mayEdit(key);
  const canSave = !isBusy && !isForbidden && value !== undefined;

  const write = async (bytes: string, over: Pair | undefined): Promise<Written> => {
    // After a restore from a snapshot, another value can have the same revision.
    const now = over && (await get(key));
    if (now?.value !== over?.value) return { done: false, now };
    const modified = over?.modified ?? 0;
    if (lifetime === "new") return putWithNewLease(key, bytes, seconds, modified);
    const lease = lifetime === "keep" ? (pair?.lease ?? "0") : "0";
    return put(key, bytes, lease === over?.lease ? SAME_LEASE : lease, modified);
  };
  const save = async (over: Pair | undefined) => {
    if (!canSave) return;
    setBusy(true);
    setLeaving(false);
    setError(undefined);
    try {
      const written = await write(value, over);
      if (written.done) {
        notify(edit.saved);
        announceWrite();
        // The user may have started another edit while the request was in flight.
        if (editing.value !== draft) return;
        close();
        if (!pair) go({ view: "keys", key });
        return;
      }
      if (pair) setConflict({ now: written.now });
      else setError(edit.taken);
    } catch (caught) {
      setError(reason(caught));
    } finally {
      setBusy(false);
    }
  };

  const take = async (chosen: File | undefined) => {
    setBusy(true);
    setError(undefined);
    try {
      change({ file: chosen ? fromArray(new Uint8Array(await chosen.arrayBuffer())) : was });
    } catch (caught) {
      setError(reason(caught));
    } finally {
      setBusy(false);
    }
  };

  return (
    <Dialog
      title={pair ? keyWords.edit : edit.title}
      onClose={() => (isDirty.value ? setLeaving(!isLeaving) : close())}
      wide
    >
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (!conflict) void save(base);
        }}
        onInput={() => setLeaving(false)}
      >
        {pair ? (
          <p class="subject">
            <KeyText bytes={pair.key} />
          </p>
        ) : (
          <label>
            <span>{edit.name}</span>
            <input
              class="mono"
              autofocus
              required
              readOnly={isBusy}
              value={name}
              placeholder={edit.nameHint}
              autocomplete="off"
              spellcheck={false}
              onInput={(event) => change({ name: event.currentTarget.value })}
            />
          </label>
        )}
        {file !== undefined ? (
          <label>
            <span>{edit.asFile(size(was.length))}</span>
            <input type="file" onChange={(event) => void take(event.currentTarget.files?.[0])} />
          </label>
        ) : (
          <>
            <div class="label">
              <label for={`${id}-value`}>
                <span>{form === "text" ? edit.value : edit.asHex}</span>
              </label>
              {lines !== undefined && lines !== text && fitsEditor(lines) && (
                <button type="button" class="quiet" onClick={() => change({ text: lines })}>
                  {edit.prettyPrint}
                </button>
              )}
            </div>
            <textarea
              id={`${id}-value`}
              class="mono"
              rows={14}
              wrap={wraps ? "soft" : "off"}
              autofocus={pair !== undefined}
              readOnly={isBusy}
              value={text}
              spellcheck={false}
              onInput={(event) => change({ text: event.currentTarget.value })}
              onKeyDown={(event) => {
                if (event.key !== "Enter" || isComposing(event)) return;
                if (event.ctrlKey || event.metaKey) event.currentTarget.form?.requestSubmit();
              }}
            />
          </>
        )}
        {value === undefined && <p class="hint error">{edit.badHex}</p>}
        {wasJson && lines === undefined && <p class="hint warn">{edit.wasJson}</p>}
        <div class="lifetime">
          <label>
            <span>{edit.lease}</span>
            <select value={lifetime} onChange={(event) => change({ lifetime: event.currentTarget.value as Lifetime })}>
              {pair && pair.lease !== "0" && <option value="keep">{edit.keepLease(hexId(pair.lease))}</option>}
              <option value="none">{edit.noLease}</option>
              <option value="new">{edit.newLease}</option>
            </select>
          </label>
          {lifetime === "new" && (
            <label>
              <span>{edit.seconds}</span>
              <input
                type="number"
                min={1}
                max={9_000_000_000}
                required
                value={seconds}
                onInput={(event) => change({ seconds: event.currentTarget.valueAsNumber })}
              />
            </label>
          )}
        </div>
        {conflict && (
          <div class="message warn" role="alert">
            <strong>{conflict.now ? edit.conflict : edit.conflictGone}</strong>
            {conflict.now && value !== undefined && (
              <>
                <p>{edit.theirs}</p>
                <Difference before={conflict.now.value} after={value} />
              </>
            )}
            <div class="buttons">
              {conflict.now && (
                <button
                  type="button"
                  onClick={() => {
                    if (conflict.now) change(from(conflict.now));
                    setConflict(undefined);
                  }}
                >
                  {edit.takeTheirs}
                </button>
              )}
              <button type="button" class="danger" disabled={!canSave} onClick={() => void save(conflict.now)}>
                {edit.overwrite}
              </button>
            </div>
          </div>
        )}
        <FormError text={isForbidden ? edit.forbidden : error} />
        {isLeaving && <ConfirmDiscard onKeep={() => setLeaving(false)} />}
        <footer>
          <button type="button" onClick={close}>
            {cancel}
          </button>
          <button type="submit" class="primary" disabled={!canSave || conflict !== undefined}>
            {pair ? edit.save : edit.create}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

/** Asks whether to discard the draft. It takes the focus while it is shown. */
function ConfirmDiscard({ onKeep }: { onKeep: () => void }) {
  const { edit } = words.value;
  const keep = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => {
    const [before, button] = [document.activeElement, keep.current];
    button?.focus();
    return () => {
      const hasFocus = document.activeElement === button || document.activeElement === document.body;
      if (hasFocus && before instanceof HTMLElement) before.focus();
    };
  }, []);
  return (
    <div class="message warn" role="alert">
      <strong>{edit.unsaved}</strong>
      <div class="buttons">
        <button ref={keep} type="button" onClick={onKeep}>
          {edit.keep}
        </button>
        <button type="button" class="danger" onClick={close}>
          {edit.discard}
        </button>
      </div>
    </div>
  );
}
