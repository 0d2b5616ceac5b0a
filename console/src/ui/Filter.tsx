/** Shows a field that narrows a list. */
export function Filter(props: { label: string; value: string; onInput: (value: string) => void }) {
  return (
    <input
      class="filter"
      aria-label={props.label}
      placeholder={props.label}
      value={props.value}
      autocomplete="off"
      autocapitalize="off"
      spellcheck={false}
      onInput={(event) => props.onInput(event.currentTarget.value)}
    />
  );
}
