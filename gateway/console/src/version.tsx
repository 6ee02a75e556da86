// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The view of one version: its metadata, its changes and its state.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Effect, Ref, Version } from "./api";
import { Changes } from "./changes";
import { checkpointType } from "./checkpoint";
import { Commands, ErrorBoundary, Failure, Name, Pending } from "./components";
import { Conversation } from "./conversation-view";
import { maxLoad } from "./decode";
import { bytes, command, displayName, formatTime, targetArgs } from "./format";
import { ThreadSteps } from "./graph-steps";
import { useHold } from "./hold";
import { useLoad } from "./hooks";
import { contentKind } from "./kinds";
import type { Preview } from "./preview";
import { change, href, type Place } from "./route";
import { Steps } from "./steps";
import { transactionHref } from "./transactions";
import { Value } from "./value";
import { hasSteps, type Reading, read } from "./version-data";
import { WorkflowRun } from "./workflow-run";

const turnsShown = 30;
const turnsBesideSteps = 10;

/** The selected version, with its effects and the version to compare with. */
export interface Chosen {
  version: Version;
  /** The number of the version to compare with, or 0 for none. */
  before: number;
  /** The effects that the agent made before it saved the version. */
  effects: readonly Effect[];
}

/** A version whose data has been loaded. `asked` is the view that the page's URL requested. */
interface LoadedVersion {
  chosen: Chosen;
  asked: string | undefined;
  reading: Reading;
}

interface Props {
  place: Place;
  chosen: Chosen;
  head: number;
  /** Whether the view follows the newest version. */
  isFollowing: boolean;
  /** Called with the displayed version when the user starts to read it. */
  hold: (shown: Chosen) => void;
  /** Renders the actions for a version. */
  actions: (version: Version) => ComponentChildren;
}

/**
 * Shows a version and its differences from an earlier version. While the view follows new saves,
 * the displayed version stays on screen until the next version has loaded.
 */
export function VersionView({ place, chosen, head, isFollowing, hold, actions }: Props) {
  const { ns: namespace, show: asked, from } = place.query;
  const number = chosen.version.version;
  const [wanted, setWanted] = useState({ number: 0, asked, bytes: 0 });
  const more = wanted.number === number && wanted.asked === asked ? wanted.bytes : 0;
  const newest = useRef(chosen);
  newest.current = chosen;
  const last = useRef<LoadedVersion>(undefined);
  const loaded = useLoad<LoadedVersion>(
    async (signal) => {
      const chosen = newest.current;
      return { chosen, asked, reading: await read(namespace, { ...chosen, show: asked, more }, last.current?.reading, signal) };
    },
    [isFollowing ? 0 : number, from, asked, more],
  );
  const isChosen = (drawn: LoadedVersion | undefined) => drawn?.chosen.version.version === number;
  // A new save does not abort the running load, or a very busy agent would never be shown.
  useEffect(() => {
    if (isFollowing && !isChosen(loaded.data) && (loaded.data || loaded.error)) loaded.reload();
  }, [number, loaded.data]);

  const data = [loaded.data, last.current].find((drawn) => drawn && drawn.asked === asked && (isFollowing || isChosen(drawn)));
  last.current = data ?? last.current;
  const shown = data && !isChosen(data) ? data.chosen : chosen;
  const box = useRef<HTMLElement>(null);
  useHold(box, () => isFollowing && hold(shown));

  const { version } = shown;
  const show = data?.reading.show ?? asked;
  const views = { changes: "What changed", conversation: "Conversation", state: "State" };
  const wantMore = (bytes: number) => setWanted({ number: version.version, asked, bytes });
  const kind = contentKind(version);
  const isNewest = isFollowing || number === head;
  const tabs = hasSteps(version) ? { steps: "Overview", ...views } : views;
  const metadata = (
    <>
      <div class="top">
        <h2>
          Version {version.version} <span class="muted">{formatTime(version.created_at)}</span>
        </h2>
        {actions(version)}
      </div>
      <Facts version={version} />
      <Effects effects={shown.effects} />
    </>
  );
  const classes = ["version-view", isFollowing && "following", kind && "content-first"];
  return (
    <section ref={box} class={classes.filter(Boolean).join(" ")} aria-label={`Version ${version.version}`}>
      {!kind && metadata}
      <nav aria-label="Views">
        {Object.entries(tabs).map(([view, title]) => (
          <a key={view} href={change(place, { show: view })} aria-current={view === show ? "page" : undefined}>
            {title}
          </a>
        ))}
        {kind && !isNewest && (
          <a class="as-of" href={change(place, { at: undefined, from: undefined, end: undefined })}>
            As of {formatTime(version.created_at)}. Show the newest
          </a>
        )}
      </nav>
      {data ? <Failure error={loaded.error} /> : <Pending error={loaded.error} />}
      {data && (
        <ErrorBoundary key={show} data={data}>
          <Body namespace={namespace} reading={data.reading} isNewest={isNewest} more={wantMore} />
        </ErrorBoundary>
      )}
      {kind && metadata}
    </section>
  );
}

interface BodyProps {
  namespace: string | undefined;
  reading: Reading;
  isNewest: boolean;
  /** Requests that `bytes` bytes be loaded. */
  more: (bytes: number) => void;
}

function Body({ namespace, reading, isNewest, more }: BodyProps) {
  const { show, version, preview } = reading;
  const kind = contentKind(version);
  if (show === "steps" && kind === "langgraph") {
    return (
      <div class="overview">
        {preview?.turns && (
          <section aria-label="Conversation">
            <h2>Conversation</h2>
            <Conversation reading={reading} limit={turnsBesideSteps} more={more} />
          </section>
        )}
        <section aria-label="Steps">
          <h2>Steps</h2>
          <ThreadSteps namespace={namespace} version={version} isNewest={isNewest} />
        </section>
      </div>
    );
  }
  if (show === "changes" || !preview) return <Changes reading={reading} compare={() => more(1)} />;
  if (show === "conversation") return <Conversation reading={reading} limit={turnsShown} more={more} />;
  if (show === "steps" && preview.value !== undefined) {
    if (kind !== "workflow-sdk") return <Steps namespace={namespace} version={version} run={preview.value} isNewest={isNewest} />;
    return <WorkflowRun version={version} events={preview.value} isNewest={isNewest} />;
  }
  if (show === "steps" && preview.loaded < version.size) {
    if (version.size > maxLoad)
      return <p>The run is too large to show its steps. “What changed” shows each step as it is saved.</p>;
    return (
      <button type="button" onClick={() => more(version.size)}>
        Load the steps, {bytes(version.size)}
      </button>
    );
  }
  return (
    <State namespace={namespace} version={version} preview={preview} more={() => more(Math.min(maxLoad, 4 * preview.loaded))} />
  );
}

function Facts({ version }: { version: Version }) {
  // The label "metadata" of a checkpoint contains only hashes.
  const labels = Object.entries(version.labels).filter(
    ([name]) => name !== "metadata" || version.content_type !== checkpointType,
  );
  return (
    <>
      <p class="facts">
        <Name>{displayName(version.instance)}</Name>{" "}
        {version.origin ? (
          <>
            {version.origin.agent === version.agent ? "rolled the agent back to" : "created it from"}{" "}
            <Source of={version.origin} isOwn={version.origin.agent === version.agent} />. Its size is {bytes(version.size)}.
          </>
        ) : (
          `saved ${bytes(version.size)}, of which ${bytes(version.stored_size)} were new.`
        )}
        {version.derived_from && version.derived_from.length > 0 && (
          <>
            {" "}
            It was derived from{" "}
            {version.derived_from.map((source, i, all) => (
              <span key={`${source.agent}@${source.version}`}>
                <Source of={source} />
                {i < all.length - 1 ? ", " : "."}
              </span>
            ))}
          </>
        )}
        {version.moved_messages && " This save also consumed or sent messages."}
        {version.pinned && " It is pinned."}
        {version.txn && (
          <>
            {" "}
            Transaction{" "}
            <a href={transactionHref(version.txn, version.created_at)}>
              <Name>{version.txn}</Name>
            </a>{" "}
            created it.
          </>
        )}
      </p>
      {(labels.length > 0 || version.tags) && (
        <ul class="labels">
          {version.tags?.map((tag) => (
            <li key={`\n${tag}`}>
              tag{" "}
              <a href={href("agents", "", { tag })}>
                <Name>{tag}</Name>
              </a>
            </li>
          ))}
          {labels.map(([name, value]) => (
            <li key={name}>
              <Name>{name}</Name> <Name>{value}</Name>
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

/** Lists the effects as text, for users who cannot hover over their markers in the timeline. */
function Effects({ effects }: { effects: readonly Effect[] }) {
  if (effects.length === 0) return null;
  return (
    <ul class="effects">
      {effects.map(({ id, state, description, reason }) => (
        <li key={id}>
          Effect <Name>{description ? `${id}, ${description}` : id}</Name>:{" "}
          <span class={state === "open" ? "needed" : ""}>{ended[state]}</span>
          {reason && (
            <>
              , <Name>{reason}</Name>
            </>
          )}
        </li>
      ))}
    </ul>
  );
}

const ended: Record<Effect["state"], string> = {
  open: "is unfinished",
  done: "is done",
  failed: "failed",
  retry: "will be retried",
};

function Source({ of, isOwn }: { of: Ref; isOwn?: boolean }) {
  return (
    <a href={href("agent", of.agent, { at: String(of.version), ns: of.namespace === "default" ? undefined : of.namespace })}>
      version {of.version}
      {!isOwn && (
        <>
          {" "}
          of <Name>{of.agent}</Name>
        </>
      )}
    </a>
  );
}

interface StateProps {
  namespace: string | undefined;
  version: Version;
  preview: Preview;
  more: () => void;
}

function State({ namespace, version, preview, more }: StateProps) {
  const isComplete = preview.loaded >= version.size;
  const restore = command(
    "hawser",
    "state",
    "restore",
    "--version",
    String(version.version),
    ...targetArgs(namespace, version.agent),
  );
  return (
    <>
      {preview.value !== undefined ? (
        <Value value={preview.value} />
      ) : preview.text === undefined ? (
        <p>The state is not text{version.content_type && `: its type is ${version.content_type}`}.</p>
      ) : (
        <pre class="state">{preview.text}</pre>
      )}
      {preview.graph && preview.graph.rebuilt.length > 0 && (
        <p class="muted">
          The console rebuilt these fields from stored writes: <Name>{preview.graph.rebuilt.join(", ")}</Name>. A custom reducer
          may give a different value.
        </p>
      )}
      {!isComplete && (
        <p>
          {bytes(preview.loaded)} of {bytes(version.size)} are shown.{" "}
          {preview.loaded < maxLoad && preview.text !== undefined && (
            <button type="button" onClick={more}>
              Show more
            </button>
          )}
        </p>
      )}
      <Commands lines={[`${restore} > state`]} />
    </>
  );
}
