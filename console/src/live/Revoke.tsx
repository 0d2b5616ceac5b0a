import { useCallback } from "preact/hooks";
import { revoke, timeToLive } from "../api/leases";
import { mayEdit } from "../api/permissions";
import { hexId } from "../text";
import { ActionDialog, Refusal } from "../ui/ActionDialog";
import { FormError } from "../ui/FormError";
import { KeySample } from "../ui/KeySample";
import { useLoaded } from "../ui/loaded";
import { reason } from "../ui/notice";
import { words } from "../words";
import { forget } from "./leases";

/** Lists a lease's keys and revokes it, unless other keys have been attached since. */
export function Revoke({ id, onClose }: { id: string; onClose: () => void }) {
  const { revoke: text, forbidden } = words.value;
  const load = useCallback(
    async (abort?: AbortSignal) => (await timeToLive(id, true, abort))?.keys.sort() ?? null,
    [id],
  );
  const { value: keys, error, reload } = useLoaded(load);
  const run = async () => {
    const [shown, now] = [new Set(keys), await load()];
    if (!now) throw new Refusal(text.gone);
    if (now.some((key) => !shown.has(key))) {
      reload();
      throw new Refusal(text.grown);
    }
    await revoke(id);
    forget(id);
  };
  const isAllowed = keys?.every(mayEdit);
  return (
    <ActionDialog
      title={text.title}
      label={text.run}
      done={text.done}
      danger
      disabled={!isAllowed}
      run={run}
      onClose={onClose}
    >
      <code>{hexId(id)}</code>
      {keys && (
        <>
          <p>
            <strong>{text.extent(keys.length)}</strong> {text.text}
          </p>
          <KeySample keys={keys} total={keys.length} />
        </>
      )}
      {keys === null && <p>{text.gone}</p>}
      {isAllowed === false && <FormError text={forbidden} />}
      {error !== undefined && <FormError text={reason(error)} />}
    </ActionDialog>
  );
}
