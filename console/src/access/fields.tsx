/** Provides the fields of the user and role dialogs. */
import { encode } from "../bytes";
import { KeyText } from "../ui/KeyText";

/** Shows a name with its invisible characters escaped. */
export const Name = ({ name }: { name: string }) => <KeyText bytes={encode(name)} />;

/** Shows a required text field. It has no `name`, so the browser can never put its value in a URL. */
export function Field(props: { label: string; value: string; secret?: boolean; onInput: (value: string) => void }) {
  return (
    <label>
      <span>{props.label}</span>
      <input
        required
        autofocus
        {...(props.secret ? { type: "password", autocomplete: "new-password" } : { type: "text", autocomplete: "off" })}
        autocapitalize="off"
        spellcheck={false}
        value={props.value}
        onInput={(event) => props.onInput(event.currentTarget.value)}
      />
    </label>
  );
}

export function Choice<Option extends string>(props: {
  label: string;
  options: readonly Option[];
  describe: (option: Option) => string;
  value: Option | undefined;
  onChange: (option: Option) => void;
}) {
  return (
    <label>
      <span>{props.label}</span>
      <select value={props.value} onChange={(event) => props.onChange(event.currentTarget.value as Option)}>
        {props.options.map((option) => (
          <option key={option} value={option}>
            {props.describe(option)}
          </option>
        ))}
      </select>
    </label>
  );
}
