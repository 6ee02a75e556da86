// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

import { render } from "preact";
import { signIn } from "./api";
import { App } from "./app";

/** Signs in with the address that `hawser console` prints, and removes the token from the address. */
function takeToken(): boolean {
  const token = location.hash.startsWith("#token=") && new URLSearchParams(location.hash.slice(1)).get("token");
  if (!token) return false;
  signIn(token);
  history.replaceState(null, "", "#/");
  return true;
}

takeToken();
addEventListener("hashchange", () => takeToken() && location.reload()); // the address was pasted into an open console

render(<App />, document.body);
