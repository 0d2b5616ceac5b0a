/** Shows the progress of an export or import. */
export function Progress({ label, done, of }: { label: string; done: number; of: number }) {
  return (
    <div class="progress" role="status">
      <span>{label}</span>
      <progress max={Math.max(1, of)} value={done} aria-label={label} />
    </div>
  );
}
