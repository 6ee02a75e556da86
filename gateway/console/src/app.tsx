// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The app shell: navigation and sign-in.

import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { fetchJSON, hasToken, isTransient, Problem, setIdentity, signIn, tokenError } from "./api";
import { ClusterProvider, ClusterStatus, Leaderless } from "./cluster-status";
import { Commands, ErrorBoundary, Failure, Name, Pending } from "./components";
import { command } from "./format";
import { useLoad } from "./hooks";
import { nodesSentence } from "./nodes";
import { go, href, type Place, usePlace } from "./route";
import { type Screen, screens } from "./screens";

/** The user, as the node identifies them. */
interface Caller {
  /** The authenticated identity, or "" for none. */
  identity: string;
  /** Whether access control is enforced. */
  enforced: boolean;
}

/** The whole console. */
export function App() {
  const [caller, setCaller] = useState<Caller | Error>();
  const [attempt, setAttempt] = useState(0);
  useEffect(() => {
    // The action does not matter: every response includes the caller's identity.
    fetchJSON<Caller>("access/explain", { query: { action: "agents" } }).then(
      (known) => {
        setIdentity(known.identity);
        setCaller(known);
      },
      (error: Error) => {
        setCaller(error);
        if (!isRefused(error)) setTimeout(() => setAttempt(attempt + 1), 1000);
      },
    );
  }, [attempt]);
  useEffect(() => {
    const refuse = () => setCaller(new Problem(401, "unauthenticated", "This cluster requires authentication."));
    addEventListener("hawser-unauthenticated", refuse);
    return () => removeEventListener("hawser-unauthenticated", refuse);
  }, []);

  const again = () => {
    setCaller(undefined);
    setAttempt(attempt + 1);
  };
  if (caller instanceof Error && isRefused(caller)) return <SignIn again={again} />;
  return (
    <ClusterProvider>
      <Shell caller={caller} />
    </ClusterProvider>
  );
}

function Shell({ caller }: { caller: Caller | Error | undefined }) {
  const place = usePlace();
  const known = caller instanceof Error ? undefined : caller;
  const listed = useLoad(
    async (signal) => known && fetchJSON<{ namespaces: string[] }>("namespaces", { signal }),
    [known],
    60_000,
  );
  // Without a leader, the node cannot identify the user, but it can show the cluster.
  const isLeaderless = useContext(Leaderless);
  const isOpen = useRef(false);
  isOpen.current ||= known !== undefined || isLeaderless;
  if (!isOpen.current) {
    return (
      <main>
        <Pending error={caller instanceof Error ? caller : undefined} />
      </main>
    );
  }
  const screen = screens.find(({ id }) => id === place.screen);
  return (
    <>
      <Header place={place} identity={known?.identity} namespaces={listed.data?.namespaces ?? []} />
      <OtherNodes />
      {isLeaderless && place.screen !== "" && <Election />}
      <main id="main">{screen ? <ScreenView key={key(place)} screen={screen} place={place} /> : <NotFound />}</main>
    </>
  );
}

/** Explains why a screen is not being updated. The first screen has this sentence as its headline. */
function Election() {
  const { data } = useContext(ClusterStatus);
  return (
    <p class="failure" role="alert">
      {data && nodesSentence(data)}
    </p>
  );
}

/**
 * Returns a component key that remounts a screen when the displayed agent, prefix or namespace
 * changes.
 */
function key({ screen, name, query }: Place): string {
  return JSON.stringify([screen, name, query.ns]);
}

function isRefused(error: Error): boolean {
  return error instanceof Problem && error.status === 401;
}

/** Links to the same page on other nodes while this node is unreachable. */
function OtherNodes() {
  const nodes = useContext(ClusterStatus).data?.members ?? [];
  const [isNeeded, setNeeded] = useState(false);
  useEffect(() => {
    const onChange = (event: Event) => setNeeded((event as CustomEvent<boolean>).detail);
    addEventListener("hawser-unreachable", onChange);
    return () => removeEventListener("hawser-unreachable", onChange);
  }, []);
  const others = nodes.filter((node) => node.http_address && node.http_address !== location.host);
  // If the page's path is not "/", a reverse proxy served the page, and the browser should not use
  // the nodes' own addresses.
  if (!isNeeded || others.length === 0 || location.pathname !== "/") return null;
  return (
    <p class="failure" role="alert">
      This node is not responding. Open this page on{" "}
      {others.map((node) => (
        <span key={node.id}>
          <a href={`${location.protocol}//${node.http_address}/${location.hash}`}>{node.name}</a>{" "}
        </span>
      ))}
    </p>
  );
}

interface HeaderProps {
  place: Place;
  identity: string | undefined;
  namespaces: readonly string[];
}

function Header({ place, identity, namespaces }: HeaderProps) {
  const current = screens.find(({ id }) => id === place.screen)?.below ?? place.screen;
  const signOut = () => {
    signIn("");
    location.reload();
  };
  return (
    <header>
      <a class="brand" href={href("")}>
        <img src="icon.svg" alt="" width="22" height="22" /> Hawser
      </a>
      <nav aria-label="Screens">
        {screens
          .filter((screen) => screen.below === undefined)
          .map(({ id, title }) => (
            <a key={id} href={href(id)} aria-current={id === current ? "page" : undefined}>
              {title}
            </a>
          ))}
      </nav>
      {namespaces.some((name) => name !== (place.query.ns ?? "default")) && (
        <label class="caller">
          <span class="hidden">Namespace</span>
          <select
            value={place.query.ns ?? "default"}
            onChange={(event) => go(href(current, "", { ns: event.currentTarget.value }))}
          >
            {[...new Set(["default", ...namespaces, place.query.ns ?? "default"])].map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      )}
      {identity && (
        <p class="caller">
          <Name>{identity}</Name>
          {hasToken() && (
            <button type="button" onClick={signOut}>
              Sign out
            </button>
          )}
        </p>
      )}
    </header>
  );
}

let isFirst = true; // whether this is the first screen since the page was loaded

/** Renders a screen, and announces it through the page title and the focus. */
function ScreenView({ screen, place }: { screen: Screen; place: Place }) {
  const top = useRef<HTMLDivElement>(null);
  useEffect(() => {
    document.title = `${place.name || screen.title} · Hawser`;
    // Move the focus here, because the focused link was removed with the previous screen.
    if (!isFirst) top.current?.focus({ preventScroll: true });
    isFirst = false;
    scrollTo(0, 0);
  }, []);
  const View = screen.view;
  return (
    <div ref={top} tabIndex={-1} class="screen">
      <ErrorBoundary>
        <View place={place} />
      </ErrorBoundary>
    </div>
  );
}

function NotFound() {
  return (
    <p>
      Page not found. <a href={href("")}>Go to the overview.</a>
    </p>
  );
}

/** Asks for a token. The browser presents a client certificate by itself. */
function SignIn({ again }: { again: () => void }) {
  const [token, setToken] = useState("");
  const [error, setError] = useState<Error>();
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => input.current?.focus(), []); // the token is the only input on this screen
  const submit = async (event: Event) => {
    event.preventDefault();
    const malformed = tokenError(token.trim());
    if (malformed) return setError(malformed);
    signIn(token.trim());
    try {
      await fetchJSON("access/explain", { query: { action: "agents" } });
      again();
    } catch (refused) {
      if (isTransient(refused as Error)) return again(); // without a leader, the token can still open the cluster's picture
      signIn("");
      setError(refused as Error);
    }
  };
  return (
    <main class="sign-in">
      <h1 class="sentence">This cluster requires authentication.</h1>
      <form onSubmit={submit}>
        <label for="token">Your token</label>
        <input
          ref={input}
          id="token"
          type="password"
          autocomplete="off"
          required
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
        />
        <button type="submit">Sign in</button>
      </form>
      <Failure error={error} />
      <p>The token is kept until you close this tab. An administrator can create a token with:</p>
      <Commands
        lines={[command("hawser", "token", "create", "alice", "--expires", "90d"), "hawser access grant alice read --everywhere"]}
      />
      <p>
        To use a client certificate, open a private window and select the certificate there. Browsers ask only once, and remember
        your choice until they are restarted.
      </p>
    </main>
  );
}
