import { useLayoutEffect, useState } from "preact/hooks";
import { connected } from "../api/http";
import type { Event } from "../api/watch";
import { go } from "../route";
import { count } from "../text";
import { Icon } from "../ui/Icon";
import { KeyText } from "../ui/KeyText";
import { reason } from "../ui/notice";
import { VirtualList } from "../ui/VirtualList";
import { summary } from "../value/kubernetes/object";
import { kubernetesWords } from "../value/kubernetes/words";
import { words } from "../words";
import {
  clear,
  discarded,
  failure,
  filter,
  gap,
  isPaused,
  isWatching,
  KEPT,
  pause,
  prefix,
  retry,
  shown,
  start,
  waiting,
  wasReset,
} from "./events";
import { ObjectDialog } from "./ObjectDialog";

const ROW_HEIGHT = 46;
const TIME = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
/** Values are truncated to roughly one line. */
const VALUE_SHOWN = 200;

/** Lists watch events as they arrive. */
export function Watch() {
  const { live, retry: retryWord, lost } = words.value;
  const [text, setText] = useState(prefix.value);
  const [opened, open] = useState<Event | undefined>(undefined);
  useLayoutEffect(start, []);
  const events = shown.value;
  return (
    <section class="card watch" aria-labelledby="watch-title">
      <header>
        <h1 id="watch-title">{live.changes}</h1>
        <div class="buttons">
          <button type="button" aria-pressed={isPaused.value} onClick={pause}>
            <Icon name={isPaused.value ? "play" : "pause"} />
            {isPaused.value ? live.goOn(waiting.value) : live.pause}
          </button>
          <button type="button" class="quiet" onClick={clear}>
            {live.clear}
          </button>
        </div>
      </header>
      <form
        class="fields"
        onSubmit={(event) => {
          event.preventDefault();
          prefix.value = text;
        }}
      >
        <label>
          <span>{live.prefix}</span>
          <input
            class="mono"
            value={text}
            placeholder={live.everything}
            autocomplete="off"
            spellcheck={false}
            onInput={(event) => setText(event.currentTarget.value)}
            onBlur={(event) => event.currentTarget.form?.requestSubmit()}
          />
        </label>
        <label>
          <span>{live.filter}</span>
          <input
            type="search"
            value={filter.value}
            autocomplete="off"
            spellcheck={false}
            onInput={(event) => (filter.value = event.currentTarget.value)}
          />
        </label>
      </form>
      {(gap.value || wasReset.value) && (
        <div class="message warn" role="alert">
          {gap.value && <p>{live.gap(gap.value.from, gap.value.to)}</p>}
          {wasReset.value && <p>{live.reset}</p>}
        </div>
      )}
      {discarded.value > 0 && <p class="discarded dim">{live.discarded(KEPT, discarded.value)}</p>}
      {failure.value !== undefined ? (
        <div class="message error" role="alert">
          <p>{reason(failure.value)}</p>
          <button type="button" onClick={retry}>
            {retryWord}
          </button>
        </div>
      ) : (
        events.length === 0 && (
          <div class="nothing">
            {connected.value && <i class="pulse" />}
            <p>{!connected.value ? lost : isWatching.value ? live.quiet : live.connecting}</p>
          </div>
        )
      )}
      {events.length > 0 && (
        <VirtualList
          class="events"
          role="list"
          aria-label={live.changes}
          tabIndex={0}
          rows={events.length}
          rowHeight={ROW_HEIGHT}
        >
          {(at) => {
            const event = events[at];
            return event && <Row key={event.id} event={event} onOpen={() => open(event)} />;
          }}
        </VirtualList>
      )}
      {opened && <ObjectDialog event={opened} onClose={() => open(undefined)} />}
    </section>
  );
}

function Row({ event, onOpen }: { event: Event; onOpen: () => void }) {
  const object = summary(event.value);
  const { live } = words.value;
  return (
    <div class={`event ${event.kind}`} role="listitem">
      {event.at ? (
        <time>{TIME.format(event.at)}</time>
      ) : (
        <span class="dim" title={live.replayed}>
          –
        </span>
      )}
      <span class="kind">{live.kinds[event.kind]}</span>
      <button type="button" class="link" onClick={() => go({ view: "keys", key: event.key })}>
        <KeyText bytes={event.key} />
      </button>
      <span class="dim revision">{count(event.revision)}</span>
      <span class="said">
        {object && (
          <button type="button" class="link show-yaml" onClick={onOpen}>
            {kubernetesWords.value.showYaml}
          </button>
        )}
        <KeyText bytes={(object ?? event.value).slice(0, VALUE_SHOWN)} />
      </span>
    </div>
  );
}
