import { useState } from "preact/hooks";
import { moveLeader, type Member, type Progress, type SlowDisk } from "../api/cluster";
import { findings, health, type MemberHealth } from "../api/health";
import { mayMaintain } from "../api/permissions";
import { status } from "../api/server";
import { count, hexId, plainText, size } from "../text";
import { notify, notifyError } from "../ui/notice";
import { words } from "../words";

interface Props {
  members: Member[];
  progress: Progress[];
  slowDisks: SlowDisk[];
  onChange: () => void;
}

/** Lists the members of the status, and adds their addresses, replication lag and disk latency. */
export function Members({ members, progress, slowDisks, onChange }: Props) {
  const { cluster } = words.value;
  const [moving, setMoving] = useState<string | undefined>(undefined);
  const now = status.value;
  const iLead = now !== undefined && now.leader === now.member;
  const tellsOthers = iLead && members.length > 1;
  const leader = members.find(({ id }) => id === now?.leader);
  const leaderUrl = leader?.clientUrls.find((url) => /^https?:/.test(url));
  // The member list stands in until the member reports the status.
  const listed = members.map(({ id, name, isLearner }): MemberHealth => ({
    id: hexId(id),
    name,
    role: id === now?.leader ? "leader" : isLearner ? "learner" : "voter",
    state: "unknown",
  }));
  const rows = [...(health.value?.members ?? listed)].sort((a, b) =>
    a.name.localeCompare(b.name, "en", { numeric: true }),
  );
  const move = (to: string) => {
    setMoving(to);
    moveLeader(to)
      .then(() => {
        notify(cluster.moved);
        onChange();
      }, notifyError)
      .finally(() => setMoving(undefined));
  };
  return (
    <section class="card members" aria-labelledby="members-title">
      <header>
        <h1 id="members-title">{cluster.members}</h1>
        {now && <span class="dim">{cluster.version(now.version)}</span>}
      </header>
      <div class="table" tabIndex={0}>
        <table>
          <thead>
            <tr>
              <th scope="col">{cluster.name}</th>
              <th scope="col">{cluster.role}</th>
              <th scope="col">{cluster.state}</th>
              <th scope="col">{cluster.size}</th>
              {tellsOthers && <th scope="col">{cluster.behind}</th>}
              <th scope="col">{cluster.address}</th>
              {mayMaintain.value && tellsOthers && <th scope="col">{cluster.actions}</th>}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ id: hex, name, role, state, db_bytes: bytes, quota_bytes: quota }) => {
              const id = BigInt(`0x${hex}`).toString();
              const known = progress.find((each) => each.member === id);
              const slow = slowDisks.find((disk) => disk.member === id);
              const hasCondition = state !== "ok" && state !== "unknown";
              // The status may describe a member's condition by its consequence, which is then the first finding.
              const severity =
                (findings.value.find(({ code }) => code === state) ?? findings.value[0])?.severity ?? "warning";
              return (
                <tr key={id}>
                  <th scope="row">
                    <i class={`dot ${hasCondition ? severity : state}`} /> <bdi>{plainText(name) || hex}</bdi>
                    {id === now?.member && <span class="dim"> {cluster.thisOne}</span>}
                    {slow && (
                      <>
                        {" "}
                        <span class="badge slow-disk">{cluster.slowDisk(count(slow.latency), hex)}</span>
                      </>
                    )}
                  </th>
                  <td>
                    {role === "leader" ? (
                      <span class="badge leads">{cluster.leader}</span>
                    ) : (
                      cluster[role === "voter" ? "follower" : role]
                    )}
                  </td>
                  <td>
                    {hasCondition ? (
                      <span class={`badge severity-${severity}`}>{plainText(state)}</span>
                    ) : (
                      cluster.states[state]
                    )}
                  </td>
                  <td>{typeof bytes === "number" ? size(bytes) + (quota ? ` / ${size(quota)}` : "") : "–"}</td>
                  {tellsOthers && (
                    <td>
                      {!known?.isActive
                        ? "–"
                        : known.inSnapshot
                          ? cluster.inSnapshot
                          : cluster.entries(count(known.behind))}
                    </td>
                  )}
                  <td>
                    <code>{plainText(members.find((member) => member.id === id)?.clientUrls.join(" ") ?? "")}</code>
                  </td>
                  {mayMaintain.value && tellsOthers && (
                    <td>
                      {role === "voter" && id !== now.member && (
                        <button type="button" disabled={moving !== undefined} onClick={() => move(id)}>
                          {cluster.lead}
                        </button>
                      )}
                    </td>
                  )}
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
      {!iLead && leader && leaderUrl && (
        <p class="foot dim">
          {cluster.leaderKnows} <a href={`${leaderUrl}/ui/#/cluster`}>{plainText(leader.name)}</a>
        </p>
      )}
    </section>
  );
}
