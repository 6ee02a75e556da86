// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The format of a release's recorded runs.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";

const testdata = new URL("../../../../internal/testutil/compat/testdata/", import.meta.url);

/** The newest version of an agent. */
export interface StoredAgent {
  name: string;
  contentType: string;
  labels: Record<string, string>;
  tags?: string[] | undefined;
  order?: number | undefined;
  state: string;
}

/** Describes how a recorded run continues. */
export interface Sequel {
  /** The hook token that must be resumed with "approved". */
  token?: string;
  /** Whether the run sleeps until it is woken. */
  needsWakeUp?: boolean;
  /** The calls that are still to be made, by the run and its children. */
  calls: string[];
  /** The whole content of the run's stream. */
  chunks?: string[];
  result: unknown;
}

/** The runs that a release left unfinished when its server was killed. */
export interface Recording {
  /** The source of the workflows. */
  source: string;
  /** The settings that a server needs to continue the runs. */
  env: Record<string, string>;
  runs: (Sequel & { workflow: string; runId: string })[];
  agents: StoredAgent[];
}

/** Returns the location of a commit's recording. */
export const pathOf = (commit: string) => new URL(`${commit}/workflow-sdk-runs.json.gz`, testdata);

/** Returns the name of the file for a commit's workflows. It is part of their ids. */
export const fileOf = (commit: string) => `release-${commit}`;

/** Returns the recordings of all releases, by commit. */
export function recordings(): [commit: string, Recording][] {
  const commits = readdirSync(testdata).filter((commit) => existsSync(pathOf(commit)));
  return commits.map((commit) => [commit, JSON.parse(gunzipSync(readFileSync(pathOf(commit))).toString())]);
}
