// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The screen of one agent: its versions, and the differences between any two.

import { Fragment } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { Actions } from "../actions";
import { AnomalyList, useAnomalies } from "../anomalies";
import { type Agent, type Effect, fetchJSON, type Holding, type Message, path, type Version } from "../api";
import { load as loadPast } from "../audit";
import { Leaderless } from "../cluster-status";
import { AgentLink, Ago, Breadcrumbs, Commands, Elapsed, Failure, Name, Pending } from "../components";
import { capitalize, command, count, countItems, digits, formatTime, targetArgs } from "../format";
import { useEvents, useLoad } from "../hooks";
import { contentKind, isThread } from "../kinds";
import { columnOf } from "../lanes";
import type { Past } from "../moments";
import { Output } from "../output";
import { lineOf } from "../payload";
import { change, go, here, href, type Place } from "../route";
import { Heading, Members, ServerThread } from "../thread-page";
import { Timeline, useColumns } from "../timeline";
import { LongText } from "../value";
import { type Chosen, VersionView } from "../version";
import { oldestNumber, versionAt } from "../versions";
import { isFailing, type Known, useWaiting } from "../waiting";

const maxRecent = 3; // recent events that are listed
const maxTitleLength = 80; // the longest name that is shown in a large font
const claimInterval = 3000; // ms between loads of the claim, because no event reports a passive process
const errorInterval = 10_000; // ms between loads of the agent, because no event reports the error of a step
const maxPassive = 5; // passive processes that are named
const listed = 100; // inbox messages that a node returns at most
const listedBytes = 192 << 10; // a node may omit the next message above this total size
const lineLength = 300; // characters shown per message

interface Shown {
  versions: Version[];
  effects: Effect[];
}

/** The screen of an agent. */
export function AgentScreen({ place }: { place: Place }) {
  const { name } = place;
  const { ns: namespace, when } = place.query;
  const query = { namespace };
  const agent = useLoad((signal) => fetchJSON<Agent>(path("agents", name), { query, signal }), [], errorInterval);
  const claim = useLoad((signal) => fetchJSON<Holding>(path("claims", name), { query, signal }), [], claimInterval);
  const inbox = useLoad((signal) => fetchJSON<{ messages: Message[] }>(path("messages", name), { query, signal }), []);
  const anomalies = useAnomalies(namespace, name);

  const columns = useColumns();
  const head = agent.data?.version?.version ?? 0;
  const next = (agent.data?.head ?? 0) + 1; // a delete uses a version number too, even if it was undone
  const asked = Number(place.query.at) || 0;
  const end = Number(place.query.end) || (asked > 0 && asked <= head - columns ? asked + Math.floor(columns / 2) : 0);
  const isLive = end === 0 || end >= head;
  const shown = useLoad<Shown | undefined>(
    async (signal) => {
      if (head === 0) return undefined;
      return around(namespace, name, isLive ? 0 : end, columns, signal);
    },
    [head > 0, isLive ? 0 : end, columns],
  );
  const versions = shown.data?.versions ?? [];
  const mayWait = agent.data ? !agent.data.version || isThread(agent.data) : Boolean(agent.error);
  const showsWaiting = mayWait || (shown.data?.effects.some(({ state }) => state === "open") ?? false);
  const waiting = useWaiting(namespace, name, 5000, showsWaiting);
  // The slider can move the selected version out of the timeline.
  const isOutside = asked > 0 && shown.data !== undefined && !versions.some(({ version }) => version === asked);
  const outside = useLoad(
    async (signal) => (isOutside ? { asked, ...(await around(namespace, name, asked, 2, signal)) } : undefined),
    [isOutside, asked],
  );
  const retained = agent.data?.versions ?? 0;
  const isLong = retained > columns;
  const oldest = useLoad(
    async (signal) => (isLong ? oldestNumber(namespace, name, head, retained, signal) : undefined),
    [isLong],
  );
  const firstEnd = (oldest.data ?? head - retained + 1) + columns - 1;
  const past = usePast(place, versions, isLive ? 0 : end);
  const reload = () => {
    for (const loaded of [agent, claim, inbox, ...(isLive ? [shown] : [])]) loaded.reload();
  };
  useEvents({ namespace, prefix: name }, (events) => events.some((event) => event.name === name) && reload(), reload);

  const isLeaderless = useContext(Leaderless);
  const [timeError, setTimeError] = useState<Error>();
  useEffect(() => {
    setTimeError(undefined);
    if (!when || head === 0 || isLeaderless) return;
    const end = new AbortController();
    versionAt(namespace, name, Date.parse(when), end.signal).then(
      (at) => go(change(place, { at: String(at.version), when: undefined, end: undefined }), true),
      (error: Error) => end.signal.aborted || setTimeError(error),
    );
    return () => end.abort();
  }, [when, head > 0, isLeaderless]);

  // Keep the selected version on screen, even if it leaves the timeline or retention removes it.
  const held = useRef<Chosen>(undefined);
  const firstHead = useRef(0);
  firstHead.current ||= head;

  if (!agent.data) {
    return (
      <>
        <Title name={name} />
        {agent.error && claim.data?.holders[0] && (
          <p class="lead">
            <Owner claim={claim.data} /> <Passive claim={claim.data} />
          </p>
        )}
        <Pending error={agent.error} />
        {showsWaiting && <Blocked name={name} known={waiting.known} />}
      </>
    );
  }
  const { versions: nearby = [], effects = [] } = (isOutside ? outside.data : shown.data) ?? {};
  const selected = asked === 0 ? nearby.at(-1) : nearby.find((version) => version.version === asked);
  if (selected) {
    const before = Number(place.query.from) || nearby[nearby.indexOf(selected) - 1]?.version || selected.parent;
    held.current = { version: selected, before, effects: effectsOf(selected, nearby, isLive && !isOutside, effects) };
  }
  const chosen = selected || held.current?.version.version === asked ? held.current : undefined;
  const hold = (read: Chosen) => {
    if (here().query.at) return;
    held.current = read;
    go(change(here(), { at: String(read.version.version) }), true);
  };
  // Wait until all parts have loaded, because a late part would shift the versions under the
  // pointer.
  const parts = [shown, claim, inbox, anomalies, ...(versions.length > 0 ? [past] : [])];
  const isWaitingLoaded = !mayWait || waiting.known || waiting.error;
  const isComplete = head === 0 || (Boolean(isWaitingLoaded) && parts.every(({ data, error }) => data || error));
  const pick = (at: number, from?: number) => {
    const isSeen = versions.some((version) => version.version === at);
    go(
      change(place, {
        at: String(at),
        from: from && from !== at ? String(from) : undefined,
        end: isSeen || at === asked ? place.query.end : undefined,
      }),
      true,
    );
  };
  const newest = agent.data.version;
  const kind = newest ? contentKind(newest) : "";
  const owner = (
    <p class={kind ? "" : "lead"}>
      <Owner claim={claim.data} /> <Passive claim={claim.data} />{" "}
      {newest && (
        <>
          Version {newest.version} was saved <Ago at={newest.created_at} />.
        </>
      )}
    </p>
  );
  const history = (
    <>
      {isComplete && past.data && <RecentEvents place={place} past={past.data} />}
      {isComplete && versions.length > 0 && (
        <Timeline
          versions={versions}
          effects={shown.data?.effects ?? []}
          waiting={isLive ? (inbox.data?.messages.length ?? 0) : undefined}
          at={chosen?.version.version ?? 0}
          from={Number(place.query.from) || 0}
          pick={pick}
        />
      )}
      {isLong && <HistorySlider place={place} head={head} end={isLive ? head : end} firstEnd={firstEnd} />}
    </>
  );
  // A conversation or a run opens with its content. Any other agent opens with its history.
  return (
    <>
      {newest && kind ? <Heading namespace={namespace} kind={kind} version={newest} /> : <Title name={name} />}
      {!kind && owner}
      {!kind && name.startsWith("server/") && <ServerThread namespace={namespace} name={name} />}
      {showsWaiting && <Blocked name={name} known={waiting.known} />}
      <Inbox namespace={namespace} name={name} messages={inbox.data?.messages ?? []} />
      <LastError error={agent.data.last_error} />
      <AnomalyList found={anomalies.data} />
      <Output namespace={namespace} name={name} />
      {timeError && <Failure error={timeError} />}
      {isComplete ? <Failure error={agent.error ?? shown.error} /> : <Pending error={agent.error ?? shown.error} />}
      {!kind && history}
      {isComplete && chosen ? (
        <VersionView
          place={place}
          chosen={chosen}
          head={head}
          isFollowing={asked === 0 && isLive && !when}
          hold={hold}
          actions={(version) => <Actions place={place} version={version} head={head} next={next} claim={claim.data} />}
        />
      ) : (
        isOutside && outside.data?.asked === asked && <p>Version {asked} no longer exists.</p>
      )}
      {kind && isComplete && owner}
      {kind && history}
      {isComplete && (kind === "langgraph" || kind === "session") && <Members namespace={namespace} name={name} />}
      {asked > 0 && head > Math.max(asked, firstHead.current) && (
        <p class="newer">
          The agent is at version {head}.{" "}
          <a href={change(place, { at: undefined, from: undefined, end: undefined })}>Follow the latest version</a>
        </p>
      )}
    </>
  );
}

function Title({ name }: { name: string }) {
  return (
    <>
      <Breadcrumbs name={name.split("/").slice(0, -1).join("/")} />
      <h1 class={name.length > maxTitleLength ? "sentence name long" : "sentence name"} tabIndex={-1}>
        <Name>{name}</Name>
      </h1>
    </>
  );
}

/** Lists the messages that the agent has not consumed yet. */
function Inbox({ namespace, name, messages }: { namespace: string | undefined; name: string; messages: readonly Message[] }) {
  if (messages.length === 0) return null;
  const mayHaveMore = messages.length >= listed || messages.reduce((sum, { size }) => sum + size, 0) > listedBytes;
  return (
    <details class="inbox">
      <summary>
        {capitalize(`${mayHaveMore ? "at least " : ""}${count(messages.length, "message")}`)}{" "}
        {messages.length === 1 ? "is" : "are"} waiting in the inbox
      </summary>
      <ul>
        {messages.map((message) => (
          <li key={message.number}>
            <span class="muted">
              {message.from ? <Name>{message.from.agent}</Name> : <Name>{message.instance}</Name>}, <Ago at={message.sent_at} />
              {message.labels?.["hawser.withdrawn"] && ", withdrawn"}:
            </span>{" "}
            <LongText text={lineOf(message)} limit={lineLength} />
          </li>
        ))}
      </ul>
      {mayHaveMore && <Commands lines={[command("hawser", "message", "list", ...targetArgs(namespace, name))]} />}
    </details>
  );
}

/**
 * Returns the effects that the timeline shows in a version's column. The column of the newest
 * version also contains the unfinished effects.
 */
function effectsOf(version: Version, versions: readonly Version[], isLive: boolean, effects: readonly Effect[]): Effect[] {
  const column = versions.indexOf(version);
  const isNewest = isLive && column === versions.length - 1;
  return effects.filter((effect) => {
    const own = columnOf(effect, versions);
    return own === column || (isNewest && own > column);
  });
}

function Owner({ claim }: { claim: Holding | undefined }) {
  const owner = claim?.holders[0];
  if (!claim) return null;
  if (!owner) return <>The agent has no owner.</>;
  return (
    <>
      <Name>{owner.instance}</Name> has owned the agent for <Elapsed since={owner.since} />.
    </>
  );
}

/** Names the processes that wait for the agent's claim. */
function Passive({ claim }: { claim: Holding | undefined }) {
  if (!claim) return null;
  if (claim.waiting === 0) return claim.holders.length > 0 ? <>No passive process is waiting.</> : null;
  return (
    <>
      {capitalize(count(claim.waiting, "passive process is", "passive processes are"))} waiting to take over:{" "}
      {claim.waiters.slice(0, maxPassive).map((waiter, i) => (
        <Fragment key={i}>
          {i > 0 && ", "}
          <Name>{waiter.instance || "an unnamed process"}</Name>
        </Fragment>
      ))}
      {claim.waiting > maxPassive && ` and ${digits(claim.waiting - maxPassive)} more`}.
    </>
  );
}

interface TimedHistory extends Past {
  from: number;
  to: number;
}

/**
 * Loads the agent's history for the period of the displayed versions. The period ends at the last
 * displayed version, or at the current time.
 */
function usePast({ name, query }: Place, versions: readonly Version[], end: number) {
  const [first, last] = [versions[0]?.created_at, versions.at(-1)?.created_at];
  return useLoad<TimedHistory | undefined>(
    async (signal) => {
      if (!first || !last) return undefined;
      const span = { from: Date.parse(first), to: end === 0 ? Date.now() : Date.parse(last) };
      return { ...span, ...(await loadPast({ namespace: query.ns ?? "default", agent: name, ...span }, signal)) };
    },
    [first === undefined, end],
    end === 0 ? 5000 : 0,
  );
}

/**
 * Shows the agent's latest events in the displayed period, such as why it stopped and which process
 * took over.
 */
function RecentEvents({ place: { name }, past }: { place: Place; past: TimedHistory }) {
  if (past.moments.length === 0) return null;
  const address = (at?: number) => {
    const times = { from: new Date(past.from).toISOString(), to: new Date(past.to).toISOString() };
    return href("history", name, { ...times, at: at === undefined ? undefined : String(at) });
  };
  const earlier = past.moments.length - maxRecent;
  return (
    <ol class="moments recent" aria-label="Recent events">
      {past.moments
        .slice(-maxRecent)
        .reverse()
        .map((moment) => (
          <li key={moment.sequence}>
            <a href={address(moment.sequence)}>
              <time dateTime={moment.time}>{formatTime(moment.time)}</time>
            </a>
            <Name>{moment.text}</Name>
          </li>
        ))}
      {earlier > 0 && (
        <li>
          <a href={address()}>{digits(earlier)} earlier</a>
        </li>
      )}
    </ol>
  );
}

/** Controls for navigating a long history. `firstEnd` is the `end` at which the oldest version is shown. */
function HistorySlider({ place, head, end, firstEnd }: { place: Place; head: number; end: number; firstEnd: number }) {
  const local = (time: string) => new Date(time).toISOString();
  return (
    <form class="travel" onSubmit={(event) => event.preventDefault()}>
      <input
        type="range"
        aria-label="Position in the history"
        min={Math.min(firstEnd, head)}
        max={head}
        value={end}
        onInput={(event) => {
          const value = Number(event.currentTarget.value);
          const isFollowing = value === head && !place.query.at; // without an end, the timeline would return to the selected version
          go(change(place, { end: isFollowing ? undefined : String(value) }), true);
        }}
      />
      <label>
        Go to{" "}
        <input
          type="datetime-local"
          step="1"
          onChange={(event) => event.currentTarget.value && go(change(place, { when: local(event.currentTarget.value) }))}
        />
      </label>
    </form>
  );
}

/**
 * Loads the versions up to `end`, and the effects of the same period. An `end` of 0 means the
 * newest version.
 */
async function around(
  namespace: string | undefined,
  name: string,
  end: number,
  limit: number,
  signal: AbortSignal,
): Promise<Shown> {
  const query = { namespace, limit, before: end > 0 ? end + 1 : undefined };
  const { versions } = await fetchJSON<{ versions: Version[] }>(path("versions", name), { query, signal });
  versions.reverse();
  const until = end > 0 ? versions.at(-1)?.created_at : undefined;
  const times = { namespace, limit: 1000, since: versions[0]?.created_at, until };
  const { effects } = await fetchJSON<{ effects: Effect[] }>(path("effects", name), { query: times, signal });
  return { versions, effects };
}

/** Shows the error of the agent's last step. */
function LastError({ error }: { error: Agent["last_error"] }) {
  if (!error) return null;
  return (
    <p>
      <span class="needed">
        The last step failed <Ago at={error.at} />
      </span>{" "}
      in <Name>{error.instance}</Name>: <Name>{error.text}</Name>
    </p>
  );
}

/** Reports an agent's crash, or counts its other waiting items, with a link to their forms. */
function Blocked({ name, known }: { name: string; known: Known | undefined }) {
  const waiting = known?.all.filter((one) => one.agent === name && !isFailing(one)) ?? [];
  const crash = waiting.find(({ kind }) => kind === "crash");
  if (waiting.length === 0) return null;
  if (crash) {
    return (
      <p>
        <span class="needed">The thread has crashed:</span> {crash.text}. <a href={href("waiting", name)}>Resume or dismiss it</a>
        .
      </p>
    );
  }
  const inbox = waiting.find(({ kind }) => kind === "inbox");
  if (inbox && waiting.length === 1) {
    return (
      <p>
        <span class="needed">The next step waits</span> for <AgentLink name={inbox.id ?? ""} />, whose inbox is full.
      </p>
    );
  }
  const effect = waiting.find(({ kind }) => kind === "effect");
  return (
    <p>
      {effect && (
        <span class="needed">
          The outcome of the effect <Name>{effect.id ?? ""}</Name> is unknown.{" "}
        </span>
      )}
      <a href={href("waiting", name)}>
        {countItems(waiting.length, true)} {waiting.length === 1 ? "is" : "are"} waiting for your answer
      </a>
      .
    </p>
  );
}
