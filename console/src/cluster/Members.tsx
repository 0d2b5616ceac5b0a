import { useState } from "preact/hooks";
import { moveLeader, type Alarm, type Member, type Progress, type SlowDisk } from "../api/cluster";
import { mayMaintain } from "../api/permissions";
import { status } from "../api/server";
import { count, hexId, plainText, size } from "../text";
import { notify, notifyError } from "../ui/notice";
import { words } from "../words";

interface Props {
  members: Member[];
  progress: Progress[];
  slowDisks: SlowDisk[];
  alarms: Alarm[];
  onChange: () => void;
}

/** Lists the members with their roles and replication lag, and marks those with a slow disk. */
export function Members({ members, progress, slowDisks, alarms, onChange }: Props) {
  const { cluster } = words.value;
  const [moving, setMoving] = useState<string | undefined>(undefined);
  const now = status.value;
  const iLead = now !== undefined && now.leader === now.member;
  const tellsOthers = iLead && members.length > 1;
  const leader = members.find(({ id }) => id === now?.leader);
  const leaderUrl = leader?.clientUrls.find((url) => /^https?:/.test(url));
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
        {now && (
          <span class="dim">
            {cluster.version(now.version)} ·{" "}
            {cluster.stored(size(now.bytes), now.bytesMax > 0 ? size(now.bytesMax) : "")}
          </span>
        )}
      </header>
      {alarms.map((alarm) => (
        <p class="message error" role="alert" key={`${alarm.member} ${alarm.kind}`}>
          <strong>{alarm.kind}</strong>{" "}
          {cluster.alarm(plainText(members.find(({ id }) => id === alarm.member)?.name ?? hexId(alarm.member)))}
        </p>
      ))}
      <div class="table">
        <table>
          <thead>
            <tr>
              <th scope="col">{cluster.name}</th>
              <th scope="col">{cluster.role}</th>
              {tellsOthers && <th scope="col">{cluster.behind}</th>}
              <th scope="col">{cluster.address}</th>
              {mayMaintain.value && tellsOthers && <th scope="col">{cluster.actions}</th>}
            </tr>
          </thead>
          <tbody>
            {members.map((member) => {
              const leads = member.id === now?.leader;
              const known = progress.find((each) => each.member === member.id);
              const slow = slowDisks.find((disk) => disk.member === member.id);
              return (
                <tr key={member.id}>
                  <th scope="row">
                    <i
                      class={`dot ${leads || member.id === now?.member || known?.isActive ? "" : known ? "gone" : "unknown"}`}
                    />{" "}
                    <bdi>{plainText(member.name) || hexId(member.id)}</bdi>
                    {member.id === now?.member && <span class="dim"> {cluster.thisOne}</span>}
                    {slow && (
                      <>
                        {" "}
                        <span class="badge slow-disk">{cluster.slowDisk(count(slow.latency), hexId(member.id))}</span>
                      </>
                    )}
                  </th>
                  <td>
                    {leads ? (
                      <span class="badge leads">{cluster.leader}</span>
                    ) : member.isLearner ? (
                      cluster.learner
                    ) : (
                      cluster.follower
                    )}
                  </td>
                  {tellsOthers && (
                    <td>
                      {!known
                        ? "–"
                        : !known.isActive
                          ? cluster.silent
                          : known.inSnapshot
                            ? cluster.inSnapshot
                            : cluster.entries(count(known.behind))}
                    </td>
                  )}
                  <td>
                    <code>{plainText(member.clientUrls.join(" "))}</code>
                  </td>
                  {mayMaintain.value && tellsOthers && (
                    <td>
                      {!leads && !member.isLearner && (
                        <button type="button" disabled={moving !== undefined} onClick={() => move(member.id)}>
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
