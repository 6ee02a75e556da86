// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The list of conversations and runs, with the most recent activity first.

import { type Activity, countActivity, loadMatches } from "../activity";
import { ActivityFilter, filtersIn } from "../activity-filter";
import { ActivityTable } from "../activity-table";
import { LoadNotice, Pending, useCanReadAll } from "../components";
import { useLoad } from "../hooks";
import { change, href, type Place } from "../route";

const pageSize = 25;
const pollInterval = 2000; // min ms between loads

/** The "Conversations and runs" screen. */
export function ActivityScreen({ place }: { place: Place }) {
  const { ns: namespace, page } = place.query;
  const filters = filtersIn(place.query);
  const selection = JSON.stringify([filters, page]);
  const { data, error } = useLoad(
    async (signal) => ({ ...(await loadMatches({ namespace, ...filters, page }, pageSize, signal)), selection }),
    [selection],
    pollInterval,
  );
  const canReadAll = useCanReadAll(namespace, "");
  const isCurrent = data !== undefined && data.selection === selection;
  const isFiltered = Object.values(filters).some(Boolean);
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
      <ActivityFilter query={place.query} />
      {!isCurrent && !error && <Pending error={undefined} />}
      {isCurrent && data.items.length > 0 && <ActivityTable namespace={namespace} items={data.items} />}
      {isCurrent && data.items.length === 0 && isFiltered && <p>{describeNoMatch(data, Boolean(page))}</p>}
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

/** Describes an empty page. It claims that nothing matches only if the whole list was searched. */
function describeNoMatch({ next, complete }: Activity, isLaterPage: boolean): string {
  if (next) return "Nothing has matched so far. “Older” continues the search.";
  if (!complete) return "Nothing matches in the part that the node has searched.";
  return isLaterPage ? "Nothing older matches these filters." : "Nothing matches these filters.";
}
