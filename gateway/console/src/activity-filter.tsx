// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The filters of the list of conversations and runs. The address holds their values, and the node applies them.

import { useLayoutEffect, useRef } from "preact/hooks";
import { statuses } from "./activity";
import { localTime } from "./format";
import { change, go, here, type Query } from "./route";

/** Returns the valid filters in an address, as parameters of a request. */
export function filtersIn(query: Query): Query {
  return {
    id: query.id?.trim() || undefined,
    workflow: query.workflow?.trim() || undefined,
    status: statuses.find((known) => known === query.status),
    since: timeIn(query.since),
    until: timeIn(query.until),
  };
}

/** Returns a time of an address in the format of the API, or undefined if it is invalid. */
export function timeIn(text = ""): string | undefined {
  return Number.isNaN(Date.parse(text)) ? undefined : new Date(text).toISOString();
}

/** Changes filters in the address, and returns to the first page. */
export function select(filter: Query): void {
  go(change(here(), { ...filter, page: undefined }), true);
}

/** Shows a field for each filter. */
export function ActivityFilter({ query }: { query: Query }) {
  const { status, since, until } = filtersIn(query);
  return (
    <form class="activity-filter" onSubmit={(event) => event.preventDefault()}>
      <label>
        Id <input type="search" value={query.id ?? ""} onInput={(event) => select({ id: event.currentTarget.value })} />
      </label>
      <label>
        Workflow or served graph{" "}
        <input type="search" value={query.workflow ?? ""} onInput={(event) => select({ workflow: event.currentTarget.value })} />
      </label>
      <label>
        Status{" "}
        <select value={status ?? ""} onChange={(event) => select({ status: event.currentTarget.value })}>
          <option value="">any</option>
          {statuses.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      <TimeField label="Last active since" name="since" time={since} />
      <TimeField label="Last active before" name="until" time={until} />
    </form>
  );
}

/** A field for the time in the query parameter `name`. */
export function TimeField({ label, name, time }: { label: string; name: string; time: string | undefined }) {
  const input = useRef<HTMLInputElement>(null);
  // A partly typed time has no value, so setting the value at each render would erase it.
  useLayoutEffect(() => {
    if (input.current && timeIn(input.current.value) !== time) input.current.value = time ? localTime(Date.parse(time)) : "";
  }, [time]);
  return (
    <label>
      {label}{" "}
      <input
        ref={input}
        type="datetime-local"
        max="9999-01-01T00:00"
        onInput={(event) => select({ [name]: timeIn(event.currentTarget.value) })}
      />
    </label>
  );
}
