import { signal } from "@preact/signals";
import { words } from "../../words";
import { load } from "./schema";
import { kubernetesWords } from "./words";

/** Whether values and diffs include `metadata.managedFields`, remembered until the page reloads. */
export const showsManagedFields = signal(false);

/** Shows the option for managed fields, or a retry button if the schema failed to load. */
export function Controls({ hasFailed }: { hasFailed: boolean }) {
  const text = kubernetesWords.value;
  return hasFailed ? (
    <p class="value-note" role="alert">
      {text.noSchema}
      <button type="button" onClick={() => void load()}>
        {words.value.retry}
      </button>
    </p>
  ) : (
    <label class="value-note">
      <input
        type="checkbox"
        checked={showsManagedFields.value}
        onChange={(event) => (showsManagedFields.value = event.currentTarget.checked)}
      />
      {text.managedFields}
    </label>
  );
}
