/** Shows an error message in a form. */
export function FormError({ text }: { text: string | undefined }) {
  return (
    text && (
      <p class="hint error" role="alert">
        {text}
      </p>
    )
  );
}
