// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The open transactions, and the transaction log with the newest decision first.

import { select, TimeField, timeIn } from "../activity-filter";
import { fetchJSON, isAllowed, isForbidden } from "../api";
import { Ago, LoadNotice, Name, Pending, useCanReadAll } from "../components";
import { capitalize, count, formatTime } from "../format";
import { useLoad } from "../hooks";
import { change, type Place, type Query } from "../route";
import { Awaited, Participants } from "../transaction-parts";
import { outcomeOf, reasonOf, searchLog, type Transaction, type TransactionPage, transactionHref } from "../transactions";

const pageSize = 25;
const pollInterval = 2000; // min ms between loads
const outcomes = ["committed", "aborted"];

/** The "Transactions" screen. */
export function Transactions({ place }: { place: Place }) {
  const { ns: namespace, open: page } = place.query;
  const canReadAll = useCanReadAll(namespace, "");
  const open = useLoad(
    (signal) => fetchJSON<TransactionPage>("transactions", { query: { namespace, open: true, limit: pageSize, page }, signal }),
    [page],
    pollInterval,
  );
  const log = useLoad(
    async (signal) =>
      canReadAll ? fetchJSON<{ entries: number }>("transaction-log", { query: { namespace }, signal }) : undefined,
    [canReadAll],
    pollInterval,
  );
  return (
    <>
      <h1 class="sentence" tabIndex={-1}>
        {open.data && !page ? openSentence(open.data, canReadAll) : "Transactions."}{" "}
        {log.data && `The log has ${count(log.data.entries, "decision")}.`}
      </h1>
      <LoadNotice error={open.error} canReadAll={canReadAll} />
      {open.data && open.data.transactions.length > 0 && <OpenTable transactions={open.data.transactions} />}
      {(page || open.data?.next) && (
        <nav class="pages" aria-label="Pages of open transactions">
          {page && <a href={change(place, { open: undefined })}>First open transactions</a>}
          {open.data?.next && <a href={change(place, { open: open.data.next })}>More open transactions</a>}
        </nav>
      )}
      {!isForbidden(open.error) && <Log place={place} showsErrors={!open.error} />}
    </>
  );
}

function openSentence({ transactions, next }: TransactionPage, canReadAll: boolean | undefined): string {
  const open = `${next ? "at least " : ""}${count(transactions.length, "transaction is", "transactions are")} open`;
  return `${capitalize(open)}${canReadAll === false ? " for your agents" : ""}.`;
}

function IdCell({ of }: { of: Transaction }) {
  return (
    <th scope="row">
      <a href={transactionHref(of.txn, of.decided_at)}>
        <Name>{of.txn}</Name>
      </a>
    </th>
  );
}

function OpenTable({ transactions }: { transactions: readonly Transaction[] }) {
  return (
    <section aria-labelledby="open">
      <h2 id="open">Open</h2>
      <table class="transactions stacked">
        <thead>
          <tr>
            <th scope="col">Transaction</th>
            <th scope="col">State</th>
            <th scope="col">Waits for</th>
            <th scope="col">Began</th>
          </tr>
        </thead>
        <tbody>
          {transactions.map((one) => (
            <tr key={one.txn}>
              <IdCell of={one} />
              <td data-title="State">{outcomeOf(one)}</td>
              <td data-title="Waits for">
                <Awaited by={one} />
              </td>
              <td data-title="Began">
                <Ago at={one.begun_at} />
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

/** Returns the valid filters in an address, as parameters of a request. */
function filtersIn(query: Query): Query {
  return {
    id_contains: query.id?.trim(),
    agent: query.agent?.trim().replace(/\/$/, ""), // a name ends with a slash while the user is typing it
    outcome: outcomes.find((known) => known === query.outcome)?.toUpperCase(),
    since: timeIn(query.since),
    until: timeIn(query.until),
    page: query.page,
  };
}

function Log({ place, showsErrors }: { place: Place; showsErrors: boolean }) {
  const { ns: namespace, page } = place.query;
  const filters = filtersIn(place.query);
  const selection = JSON.stringify(filters);
  const isScan = Boolean(filters.id_contains || filters.outcome); // these filters have no index
  const { data, error } = useLoad(
    async (signal) => {
      if (filters.agent && !(await isAllowed("restore", signal, namespace, filters.agent))) {
        throw new Error("Your role does not allow you to read this agent.");
      }
      return { ...(await searchLog({ namespace, ...filters }, pageSize, signal)), selection };
    },
    [selection],
    isScan || page ? 0 : pollInterval,
  );
  const found = data?.selection === selection ? data : undefined;
  const toTop = () => document.getElementById("log")?.focus();
  return (
    <section aria-labelledby="log">
      <h2 id="log" tabIndex={-1}>
        Log
      </h2>
      <LogFilter query={place.query} />
      {showsErrors && (error || !found) && <Pending error={error} />}
      {found && found.transactions.length > 0 && <LogTable transactions={found.transactions} />}
      {found && found.transactions.length < pageSize && <EndOfSearch found={found} filters={filters} />}
      <nav class="pages" aria-label="Pages">
        {page && (
          <a href={change(place, { page: undefined })} onClick={toTop}>
            Newest
          </a>
        )}
        {found?.next && (
          <a href={change(place, { page: found.next })} onClick={toTop}>
            Older
          </a>
        )}
      </nav>
    </section>
  );
}

/** Explains a short page. It claims that nothing matches only if the whole log was searched. */
function EndOfSearch({ found, filters }: { found: TransactionPage; filters: Query }) {
  if (found.next) {
    return (
      <p>
        The search has covered only a part of the log. “Older” continues it.{" "}
        {filters.id_contains && <a href={transactionHref(filters.id_contains)}>Look up this exact id</a>}
      </p>
    );
  }
  if (found.transactions.length > 0) return null;
  if (filters.page) return <p>No older decision matches.</p>;
  return <p>{Object.values(filters).some(Boolean) ? "No decision matches these filters." : "There are no decisions to show."}</p>;
}

function LogFilter({ query }: { query: Query }) {
  const { outcome = "", since, until } = filtersIn(query);
  return (
    <form class="activity-filter" onSubmit={(event) => event.preventDefault()}>
      <label>
        Id <input type="search" value={query.id ?? ""} onInput={(event) => select({ id: event.currentTarget.value })} />
      </label>
      <label>
        Agent's full name{" "}
        <input type="search" value={query.agent ?? ""} onInput={(event) => select({ agent: event.currentTarget.value })} />
      </label>
      <label>
        Outcome{" "}
        <select value={outcome.toLowerCase()} onChange={(event) => select({ outcome: event.currentTarget.value })}>
          <option value="">any</option>
          {outcomes.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      <TimeField label="Decided since" name="since" time={since} />
      <TimeField label="Decided until" name="until" time={until} />
    </form>
  );
}

function LogTable({ transactions }: { transactions: readonly Transaction[] }) {
  return (
    <table class="transactions stacked">
      <thead>
        <tr>
          <th scope="col">Transaction</th>
          <th scope="col">Outcome</th>
          <th scope="col">Participants</th>
          <th scope="col">Decided</th>
        </tr>
      </thead>
      <tbody>
        {transactions.map((one) => (
          <tr key={`${one.txn} ${one.decided_at}`}>
            <IdCell of={one} />
            <td data-title="Outcome" class={one.state === "ABORTED" || one.partly_undone ? "needed" : ""}>
              {outcomeOf(one)}
            </td>
            <td data-title="Participants">
              <Participants of={one.participants} />
              {one.reason && (
                <div class="muted">
                  <Name>{reasonOf(one)}</Name>
                </div>
              )}
            </td>
            <td data-title="Decided">
              <time dateTime={one.decided_at} title={one.decided_at}>
                {formatTime(one.decided_at ?? "")}
              </time>
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
