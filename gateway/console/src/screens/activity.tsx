// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The list of conversations and runs, with the most recent activity first.

import { countActivity, loadActivity, statuses } from "../activity";
import { ActivityTable } from "../activity-table";
import { LoadNotice, Pending, useCanReadAll } from "../components";
import { useLoad } from "../hooks";
import { change, go, href, type Place } from "../route";

const pageSize = 25;
const pollInterval = 2000; // min ms between loads

/** The "Conversations and runs" screen. */
export function ActivityScreen({ place }: { place: Place }) {
  const { ns: namespace, page } = place.query;
  const status = statuses.find((known) => known === place.query.status);
  const { data, error } = useLoad(
    async (signal) => ({ ...(await loadActivity({ namespace, status, page, limit: pageSize }, signal)), status, page }),
    [status, page],
    pollInterval,
  );
  const canReadAll = useCanReadAll(namespace, "");
  const isCurrent = data !== undefined && data.status === status && data.page === page;
  const toTop = () => {
    document.querySelector<HTMLElement>("h1")?.focus({ preventScroll: true });
    scrollTo(0, 0);
  };
  return (
    <>
      <h1 class="sentence" tabIndex={-1}>
        {data ? `${countActivity(data) || "There are no conversations or runs yet"}.` : "Conversations and runs"}
      </h1>
      <LoadNotice error={error} canReadAll={canReadAll} />
      {data?.preview && (
        <p class="muted" role="status">
          The node is still searching this namespace. Until it has finished, the list has only threads of the LangGraph server.
        </p>
      )}
      {data?.complete === false && !data.preview && (
        <p class="failure">This namespace has more than a million agents. The list covers only the first million by name.</p>
      )}
      <form class="filter" onSubmit={(event) => event.preventDefault()}>
        <label>
          Status{" "}
          <select
            value={status ?? ""}
            onChange={(event) => go(change(place, { status: event.currentTarget.value, page: undefined }), true)}
          >
            <option value="">any</option>
            {statuses.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      </form>
      {!isCurrent && !error && <Pending error={undefined} />}
      {isCurrent && data.items.length > 0 && <ActivityTable namespace={namespace} items={data.items} />}
      {isCurrent && data.items.length === 0 && status && <p>Nothing on this page has the status “{status}”.</p>}
      <nav class="pages" aria-label="Pages">
        {page && (
          <a href={change(place, { page: undefined })} onClick={toTop}>
            Newest
          </a>
        )}
        {isCurrent && data.next && (
          <a href={change(place, { page: data.next })} onClick={toTop}>
            Older
          </a>
        )}
      </nav>
      <p class="muted">
        A session with a custom name prefix may be missing here. <a href={href("agents")}>Agents</a> lists it under that prefix,
        and also shows the internal agents.
      </p>
    </>
  );
}
