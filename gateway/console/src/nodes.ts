// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Describes the nodes of a cluster in words.

import type { Cluster, Member } from "./api";
import { capitalize, count, inWords } from "./format";

type Node = Pick<Member, "id" | "role" | "liveness">;

interface Nodes extends Pick<Cluster, "leader" | "responsive" | "unreported"> {
  members: readonly Node[];
}

function votersOf({ members }: Nodes): Node[] {
  return members.filter((member) => member.role === "voter");
}

function quorumOf(cluster: Nodes): number {
  return Math.floor(votersOf(cluster).length / 2) + 1;
}

/**
 * Reports whether a node takes part in Raft. The leader's report counts if it covers a quorum, which
 * that of a new leader may not do yet. Otherwise gossip decides.
 */
export function isUp(member: Node, cluster: Nodes): boolean {
  const { responsive = [], unreported } = cluster;
  const answering = votersOf(cluster).filter(({ id }) => responsive.includes(id));
  if (answering.length >= quorumOf(cluster)) return responsive.includes(member.id);
  // A slow status alone must not mark a node of a working cluster as down.
  const isMissing = !cluster.leader && unreported.includes(member.id);
  return member.liveness === "alive" && !isMissing;
}

/** Describes how many nodes work, and how many more may fail. */
export function nodesSentence(cluster: Nodes): string {
  const { members, leader } = cluster;
  if (members.length === 0) return leader ? "This node did not report the members of its cluster." : "This node has no leader.";
  const up = members.filter((member) => isUp(member, cluster));
  const standbys = up.filter((member) => member.role === "standby").length;
  const spare = up.length - standbys - quorumOf(cluster);
  const all = count(members.length, "node");
  const nodes = up.length === members.length ? all : `${inWords(up.length)} of ${all}`;
  const including = standbys > 0 ? `, including ${count(standbys, "standby")}` : "";
  const working = `${capitalize(nodes)} ${up.length === 1 ? "is" : "are"} up${including}`;
  if (spare < 0) return standbys > 0 ? `${working}, but too few voters for a quorum.` : `${working}, too few for a quorum.`;
  if (!leader) return `${working}, and a leader election is in progress.`;
  if (votersOf(cluster).length === 1) return `${working}; if ${standbys > 0 ? "the voter" : "it"} fails, agents wait.`;
  if (spare === 0) return `${working}, and another ${standbys > 0 ? "voter's " : ""}failure would lose the quorum.`;
  return `${working}, and ${standbys > 0 ? count(spare, "voter") : inWords(spare)} may fail.`;
}
