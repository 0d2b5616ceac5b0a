import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { get, type Pair } from "../api/keys";
import { mayEdit, permissions } from "../api/permissions";
import { announceWrite, isReadWrite, moment } from "../api/server";
import { decode, type Bytes } from "../bytes";
import { Revoke } from "../live/Revoke";
import { useTimeLeft } from "../live/timeLeft";
import { go } from "../route";
import { hexId, plain, size } from "../text";
import { Icon } from "../ui/Icon";
import { isShortcut } from "../ui/keyboard";
import { KeyText } from "../ui/KeyText";
import { copy, reason } from "../ui/notice";
import { words } from "../words";
import { CopyAs } from "./CopyAs";
import { edit } from "./editing";
import { History } from "./History";
import { Remove } from "./Remove";
import { Value } from "./Value";
import { cursor } from "./tree";

type Asking = "remove" | "copy";
type Found = { key: Bytes; pair: Pair | undefined } | { key: Bytes; error: unknown };

/** Shows a key's metadata, value and history, and reloads them when the store changes. */
export function KeyPane({ name }: { name: Bytes }) {
  const { key: text, back, copy: copyWord } = words.value;
  const [found, setFound] = useState<Found | undefined>(undefined);
  const [tab, setTab] = useState<"value" | "history">("value");
  const [asking, setAsking] = useState<Asking | undefined>(undefined);
  const [revoking, setRevoking] = useState<string | undefined>(undefined);
  const now = moment.value;
  const [written, setWritten] = useState(0);

  useEffect(() => {
    const abort = new AbortController();
    get(name, 0, abort.signal).then(
      (pair) => setFound({ key: name, pair }),
      (error: unknown) => {
        if (!abort.signal.aborted) setFound({ key: name, error });
      },
    );
    return () => abort.abort();
  }, [name, now, written]);

  const pair = found?.key === name && "pair" in found ? found.pair : undefined;
  // A layout effect, so that the shortcuts work as soon as the key is displayed.
  useLayoutEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => {
      if (!pair || !mayEdit(pair.key) || !isShortcut(event)) return;
      if (event.key === "e") {
        event.preventDefault();
        edit(pair);
      }
      // The tree cursor may be on a different row.
      if (event.key === "Delete" && cursor.value === pair.key) setAsking("remove");
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, [pair]);

  if (found?.key !== name) return <article class="pane" aria-busy="true" />;
  const error = "error" in found ? found.error : undefined;
  const onWritten = () => {
    setAsking(undefined);
    setWritten((times) => times + 1);
    announceWrite();
  };
  return (
    <article class="pane">
      <header class="key-head">
        <button
          type="button"
          class="quiet square only-narrow"
          aria-label={back}
          onClick={() => go({ view: "keys", key: undefined })}
        >
          <Icon name="back" />
        </button>
        <h1>
          <KeyText bytes={name} />
        </h1>
        <button
          type="button"
          class="quiet square"
          aria-label={copyWord}
          title={copyWord}
          onClick={() => void copy(decode(name) ?? plain(name, Infinity))}
        >
          <Icon name="copy" />
        </button>
      </header>
      {pair && <Facts pair={pair} onRevoke={() => setRevoking(pair.lease)} />}
      {error !== undefined && (
        <p class="message error" role="alert">
          {reason(error)}
        </p>
      )}
      {error === undefined && !pair && (
        <div class="message">
          <strong>{text.gone}</strong>
          <p>{text.goneText}</p>
        </div>
      )}
      {error === undefined && (
        <div class="bar">
          {pair ? (
            <div class="tabs" role="tablist">
              {(["value", "history"] as const).map((each) => (
                <button
                  type="button"
                  key={each}
                  role="tab"
                  id={`tab-${each}`}
                  aria-selected={tab === each}
                  aria-controls="panel"
                  onClick={() => setTab(each)}
                >
                  {text[each]}
                </button>
              ))}
            </div>
          ) : (
            <h2>{text.history}</h2>
          )}
          {pair && (
            <div class="actions" role="group" aria-label={text.actions}>
              <button type="button" onClick={() => setAsking("copy")}>
                <Icon name="copy" /> {text.copyAs}
              </button>
              {mayEdit(name) && (
                <>
                  <button type="button" onClick={() => edit(pair)}>
                    <Icon name="edit" /> {text.edit}
                  </button>
                  <button type="button" class="danger" onClick={() => setAsking("remove")}>
                    <Icon name="trash" /> {text.remove}
                  </button>
                </>
              )}
            </div>
          )}
        </div>
      )}
      {error === undefined && (
        <div
          id="panel"
          class="panel"
          role={pair ? "tabpanel" : undefined}
          aria-labelledby={pair ? `tab-${tab}` : undefined}
        >
          {pair && tab === "value" ? (
            <Value value={pair.value} revision={pair.modified} />
          ) : (
            <History key={name} name={name} now={pair} onWritten={onWritten} />
          )}
        </div>
      )}
      {revoking !== undefined && <Revoke id={revoking} onClose={() => setRevoking(undefined)} />}
      {asking === "copy" && pair && <CopyAs pair={pair} onClose={() => setAsking(undefined)} />}
      {asking === "remove" && pair && <Remove pair={pair} onClose={() => setAsking(undefined)} onWritten={onWritten} />}
    </article>
  );
}

function Facts({ pair, onRevoke }: { pair: Pair; onRevoke: () => void }) {
  const { key: text, revoke } = words.value;
  return (
    <ul class="facts">
      <li>{size(pair.value.length)}</li>
      {pair.version > 1 && <li>{text.version(pair.version)}</li>}
      {pair.version > 1 && <li>{text.changed(pair.modified)}</li>}
      <li>{text.created(pair.created)}</li>
      {pair.lease !== "0" && <LeaseLeft key={pair.lease} id={pair.lease} />}
      {pair.lease !== "0" && mayEdit(pair.key) && (
        <li>
          <button type="button" class="link" onClick={onRevoke}>
            {revoke.run}
          </button>
        </li>
      )}
      {isReadWrite.value && permissions.value && !mayEdit(pair.key) && (
        <li>
          <Icon name="lock" /> {text.readOnly}
        </li>
      )}
    </ul>
  );
}

/** Shows a lease ID and its remaining TTL. */
function LeaseLeft({ id }: { id: string }) {
  const { key: text } = words.value;
  const left = useTimeLeft(id);
  return (
    <li class="lease">
      <Icon name="clock" /> {text.lease(hexId(id))}
      {left !== undefined && left > 0 && <strong> {text.leaseLeft(left)}</strong>}
    </li>
  );
}
