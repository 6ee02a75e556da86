// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The picture of the cluster, with the nodes' addresses and the last backup.

import type { Cluster, Member } from "./api";
import { Name } from "./components";
import { bytes, digits, duration } from "./format";
import { isUp } from "./nodes";

const maxLag = 1000; // log entries that a node may lag and still show as up to date

/** Shows the nodes by zone, with the voters above the standbys. */
export function ClusterView({ cluster }: { cluster: Cluster }) {
  const members = cluster.members.toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const zones = [...new Set(members.map(({ zone = "" }) => zone))].sort();
  const hasZones = zones.some(Boolean);
  return (
    <>
      <div class="zones">
        {zones.map((zone) => {
          const local = members.filter((member) => (member.zone ?? "") === zone);
          const voters = local.filter(({ role }) => role === "voter");
          const standbys = local.filter(({ role }) => role === "standby");
          return (
            <figure key={zone} class="zone">
              {hasZones && <figcaption>{zone ? <Name>{zone}</Name> : "No known zone"}</figcaption>}
              <NodeList title="Voters" members={voters} cluster={cluster} />
              <NodeList title="Standbys" members={standbys} cluster={cluster} />
            </figure>
          );
        })}
      </div>
      <Addresses members={members} />
      <p>{backupSentence(cluster)}</p>
    </>
  );
}

function NodeList({ title, members, cluster }: { title: string; members: readonly Member[]; cluster: Cluster }) {
  if (members.length === 0) return null;
  return (
    <ul aria-label={title}>
      {members.map((member) => (
        <NodeCard key={member.id} member={member} cluster={cluster} />
      ))}
    </ul>
  );
}

function NodeCard({ member, cluster }: { member: Member; cluster: Cluster }) {
  const isDown = !isUp(member, cluster);
  const classes = ["node-card", member.role, isDown ? "down" : member.leader && "leader"];
  return (
    <li class={classes.filter(Boolean).join(" ")}>
      <h3>
        <Name>{member.name || member.id}</Name>{" "}
        <span>{member.role === "standby" && member.never_vote ? "standby, never votes" : member.role}</span>
      </h3>
      <dl>
        <dt>Raft</dt>
        <dd class={isDown ? "needed" : ""}>{isDown ? "not responding" : raftState(member, cluster)}</dd>
        <dt>Gossip</dt>
        <dd class={member.liveness === "alive" ? "" : "needed"}>{member.liveness}</dd>
      </dl>
    </li>
  );
}

function raftState(member: Member, cluster: Cluster): string {
  if (member.leader) return "leader";
  if (!cluster.leader) return "waiting for a leader";
  if (cluster.unreported.includes(member.id)) return "follower"; // its index may be outdated
  const lag = cluster.commit_index - member.applied_index;
  return lag < maxLag ? "follower, up to date" : `follower, ${digits(lag)} entries behind`;
}

function Addresses({ members }: { members: readonly Member[] }) {
  const columns = new Map<string, (member: Member) => string>([
    ["Clients", (member) => member.client_address],
    ["HTTP", (member) => member.http_address],
    ["Peers", (member) => member.peer_address],
    ["Gossip", (member) => member.gossip_address],
    ["Free disk", (member) => (member.liveness === "alive" && member.free_bytes > 0 ? bytes(member.free_bytes) : "")],
  ]);
  if (new Set(members.map(({ version }) => version).filter(Boolean)).size > 1) columns.set("Version", ({ version }) => version);
  return (
    <table class="addresses stacked" aria-label="Addresses">
      <thead>
        <tr>
          {["Node", ...columns.keys()].map((title) => (
            <th key={title} scope="col">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {members.map((member) => (
          <tr key={member.id}>
            <th scope="row">
              <Name>{member.name || member.id}</Name>
            </th>
            {[...columns].map(([title, textOf]) => (
              <td key={title} data-title={title}>
                <Name>{textOf(member) || "unknown"}</Name>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function backupSentence({ backup_age_ms: age, backup_every_ms: every }: Cluster): string {
  if (age) return `The last backup is ${duration(age)} old.`;
  return every ? "Backups are scheduled, but the nodes have not found one yet." : "No backups are scheduled.";
}
