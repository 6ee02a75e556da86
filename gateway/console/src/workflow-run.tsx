// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The overview of a run of the Workflow SDK.

import { parse, uneval } from "devalue";
import type { Version } from "./api";
import { Name } from "./components";
import { isFields, readText, Undecoded } from "./decode";
import { TimeAxis } from "./time-axis";
import { NamedValues } from "./value";
import { workflowScheduleOf } from "./workflow-schedule";

const bytesMark = "~B"; // precedes base64 in a stored event
const plainFormat = "devl";

/** Shows a run's status, input, result and steps. */
export function WorkflowRun({ version, events, isNewest }: { version: Version; events: unknown; isNewest: boolean }) {
  const all = [events].flat().filter(isFields);
  const dataOf = (type: string) => Object(all.find(({ eventType }) => eventType === type)?.eventData);
  const values = { Input: decode(dataOf("run_created").input), Result: decode(dataOf("run_completed").output) };
  return (
    <>
      <p>
        The run's status is <Name>{version.labels.status ?? "unknown"}</Name>.
      </p>
      <NamedValues look="run-values" values={values} />
      <TimeAxis schedule={workflowScheduleOf(events)} isLive={isNewest} />
    </>
  );
}

/** Returns a serialized value in JavaScript's notation, which can show dates, maps and sets. */
function decode(stored: unknown): unknown {
  if (typeof stored !== "string" || !stored.startsWith(bytesMark)) return stored;
  let bytes = new Uint8Array();
  try {
    bytes = Uint8Array.from(atob(stored.slice(bytesMark.length)), (character) => character.charCodeAt(0));
    const text = readText(bytes);
    if (!text?.startsWith(plainFormat)) return new Undecoded("compressed or encrypted", bytes.length);
    const value: unknown = parse(text.slice(plainFormat.length));
    return value === undefined || typeof value === "string" ? value : uneval(value);
  } catch {
    return new Undecoded("which only the workflow's program can decode", bytes.length, bytes);
  }
}
