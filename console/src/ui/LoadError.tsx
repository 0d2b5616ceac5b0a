import { words } from "../words";
import { reason } from "./notice";

/** Shows why a view could not be loaded, with a button to retry. */
export function LoadError({ error, onRetry }: { error: unknown; onRetry: () => void }) {
  if (error === undefined) return null;
  return (
    <div class="message error" role="alert">
      <p>{reason(error)}</p>
      <button type="button" onClick={onRetry}>
        {words.value.retry}
      </button>
    </div>
  );
}
