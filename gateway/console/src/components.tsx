// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Components that several screens use. They render all input as text, never as markup.

import { type ComponentChildren, Fragment } from "preact";
import { useEffect, useErrorBoundary, useRef, useState } from "preact/hooks";
import { fetchJSON, isAllowed, isForbidden } from "./api";
import { command, duration, escapeBidi, formatTime } from "./format";
import { useLoad, useNow } from "./hooks";
import { change, go, here, href, type Query, usePlace } from "./route";

/** A name or other untrusted text. Its writing direction does not affect the surrounding text. */
export function Name({ children }: { children: string }) {
  return <bdi>{escapeBidi(children)}</bdi>;
}

/** A link to an agent. All segments of the name except the last are dimmed. */
export function AgentLink({ name }: { name: string }) {
  const cut = name.lastIndexOf("/") + 1;
  return (
    <a class="agent" href={href("agent", name)}>
      <bdi>
        {cut > 0 && <span class="muted">{name.slice(0, cut)}</span>}
        {name.slice(cut)}
      </bdi>
    </a>
  );
}

/** Breadcrumbs from the list of all agents to a prefix. */
export function Breadcrumbs({ name }: { name: string }) {
  const segments = name.split("/").filter(Boolean);
  return (
    <nav class="way" aria-label="Prefixes">
      <a href={href("agents")}>Agents</a>
      {segments.map((segment, i) => (
        <span key={segments.slice(0, i + 1).join("/")}>
          {" / "}
          <a
            href={href("agents", segments.slice(0, i + 1).join("/"))}
            aria-current={i === segments.length - 1 ? "location" : undefined}
          >
            <Name>{segment}</Name>
          </a>
        </span>
      ))}
    </nav>
  );
}

/** A relative time, with the exact time as a tooltip. */
export function Ago({ at }: { at: string }) {
  const now = useNow();
  const age = now - Date.parse(at);
  return (
    <time dateTime={at} title={formatTime(at, now)}>
      {age < 1500 ? "now" : `${duration(age)} ago`}
    </time>
  );
}

/** Shows the time that has elapsed since `since`, and keeps it up to date. */
export function Elapsed({ since }: { since: string }) {
  const now = useNow();
  return (
    <time dateTime={since} title={formatTime(since, now)}>
      {duration(now - Date.parse(since))}
    </time>
  );
}

/** A search field that sets the query parameter `name`, along with the changes in `also`. */
export function Find({ name = "find", label = "Find", also = {} }: { name?: string; label?: string; also?: Query }) {
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  useEffect(() => () => clearTimeout(timer.current), []);
  const input = useRef<HTMLInputElement>(null);
  const place = usePlace();
  // Links and other controls also change the parameter. Text that the user has just typed wins.
  useEffect(() => {
    if (input.current && timer.current === undefined) input.current.value = here().query[name] ?? "";
  }, [place]);
  const find = (event: { currentTarget: HTMLInputElement }) => {
    const { value } = event.currentTarget;
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      timer.current = undefined;
      go(change(here(), { [name]: value, ...also }), true);
    }, 250);
  };
  return (
    <label>
      {label}{" "}
      <input
        ref={input}
        type="search"
        defaultValue={here().query[name] ?? ""}
        onInput={find}
        autocomplete="off"
        spellcheck={false}
      />
    </label>
  );
}

/** Shows commands, with a button that copies them. */
export function Commands({ lines }: { lines: readonly string[] }) {
  const [isCopied, setCopied] = useState(false);
  const text = lines.join("\n");
  const shown = useRef<HTMLPreElement>(null);
  const copy = async () => {
    if (navigator.clipboard) await navigator.clipboard.writeText(text);
    else {
      // The clipboard API is unavailable on a remote page without TLS.
      getSelection()?.selectAllChildren(shown.current as Node);
      document.execCommand("copy");
    }
    setCopied(true);
    setTimeout(() => setCopied(false), 2000);
  };
  return (
    <div class="commands">
      <pre ref={shown}>{text}</pre>
      <button type="button" onClick={copy}>
        {isCopied ? "Copied" : "Copy"}
      </button>
    </div>
  );
}

/** A problem that needs a person's attention. */
export interface Alert {
  /** A key that is unique among the displayed alerts. */
  id: string;
  /** A description of what is wrong. */
  cause: ComponentChildren;
  /** The consequence of the problem. */
  follows?: string | undefined;
  /** Long reports, which are collapsed at first. */
  details?: readonly string[];
  /** Commands that help to fix the problem. */
  commands?: readonly string[] | undefined;
  /** The URL of the runbook for this problem. */
  runbook?: string | undefined;
  since?: string | undefined;
  /** A link to details in the console. */
  more?: { title: string; address: string };
  /** Whether the problem prevents agents from saving. */
  isCritical?: boolean;
}

/** Lists problems, each with its cause, its consequence and its remedy. */
export function AlertList({ needs }: { needs: readonly Alert[] }) {
  return (
    <ul class="needs">
      {needs.map((need) => (
        <li key={need.id} class={need.isCritical ? "critical" : ""}>
          <h3>{need.cause}</h3>
          <p>
            {need.follows} {need.since && <span class="muted">Since {formatTime(need.since)}.</span>}{" "}
            {need.more && <a href={need.more.address}>{need.more.title}</a>}
            {need.runbook?.startsWith("https://") && (
              <a href={need.runbook} rel="noreferrer">
                More
              </a>
            )}
          </p>
          {need.details && (
            <details>
              <summary>Details</summary>
              {need.details.map((text) => (
                <p key={text}>
                  <Name>{text}</Name>
                </p>
              ))}
            </details>
          )}
          {need.commands && need.commands.length > 0 && <Commands lines={need.commands} />}
        </li>
      ))}
    </ul>
  );
}

/** Shows the error of the last load, if any. */
export function Failure({ error }: { error: Error | undefined }) {
  if (!error) return null;
  if (isForbidden(error)) return <Allowed />;
  return (
    <p class="failure" role="alert">
      {error.message}
    </p>
  );
}

/**
 * An error boundary that keeps malformed data from breaking the rest of the page. It renders again
 * when `data` changes.
 */
export function ErrorBoundary({ children, data }: { children: ComponentChildren; data?: unknown }) {
  const [error, reset] = useErrorBoundary();
  useEffect(() => {
    if (error) reset();
  }, [data]);
  if (!error) return <Fragment>{children}</Fragment>;
  return (
    <p class="failure" role="alert">
      Cannot display this data: its format is unexpected.
    </p>
  );
}

/** A loading placeholder, or the error if loading failed. */
export function Pending({ error }: { error: Error | undefined }) {
  if (error) return <Failure error={error} />;
  return (
    <p class="pending" role="status">
      Loading…
    </p>
  );
}

/**
 * Reports whether the user may read all agents below a prefix. Lists show only what the user may
 * read.
 */
export function useCanReadAll(namespace: string | undefined, prefix: string): boolean | undefined {
  return useLoad((signal) => isAllowed("verify", signal, namespace, prefix), [namespace, prefix], 30_000).data; // "verify" requires access to every agent below the prefix
}

/** Shows the load error, if any. Otherwise it shows a notice if the user's role hides some data. */
export function LoadNotice({ error, canReadAll }: { error: Error | undefined; canReadAll: boolean | undefined }) {
  return !error && canReadAll === false ? <Allowed /> : <Failure error={error} />;
}

/** Returns the command that lets an identity read everything. */
function grantAll(identity: string): string {
  const words = identity.startsWith("-") ? ["--everywhere", "--", identity, "read"] : [identity, "read", "--everywhere"];
  return command("hawser", "access", "grant", ...words);
}

/**
 * Explains that the user's role does not cover this page, and links to the prefixes that it covers.
 */
function Allowed() {
  const known = useLoad(async (signal) => {
    const { identity } = await fetchJSON<{ identity: string }>("access/explain", { query: { action: "agents" }, signal });
    const { rules } = await fetchJSON<{ rules: { namespace: string; prefix: string }[] }>("access", {
      query: { identity },
      signal,
    });
    return { identity, rules };
  }, []).data;
  const { screen } = here();
  const places = known?.rules.filter((rule) => rule.prefix) ?? [];
  return (
    <div class="failure" role="alert">
      {known?.rules.length === 0 ? (
        <>
          <p>You have no role yet. An administrator can grant you one with:</p>
          <Commands lines={[grantAll(known.identity)]} />
        </>
      ) : (
        <p>
          Your role does not allow you to see everything on this page. {places.length > 0 && "You have access to "}
          {places.map(({ namespace, prefix }) => (
            <span key={`${namespace}/${prefix}`}>
              <a
                href={href(["waiting", "history"].includes(screen) ? screen : "agents", prefix, {
                  ns: namespace === "default" ? undefined : namespace,
                })}
              >
                <Name>{prefix}</Name>
              </a>{" "}
            </span>
          ))}
        </p>
      )}
    </div>
  );
}
