// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Components for both the list of transactions and the screen of one transaction.

import { Fragment } from "preact";
import { AgentLink } from "./components";
import { digits } from "./format";
import { type Participant, type Transaction, transactionHref } from "./transactions";

const maxNames = 4; // participants that are named in one line

/** Names participants, each with the transaction that is ahead in its queue. */
export function Participants({ of }: { of: readonly Participant[] }) {
  return (
    <>
      {of.slice(0, maxNames).map(({ agent, waiting_for: ahead }, i) => (
        <Fragment key={agent}>
          {i > 0 && ", "}
          <AgentLink name={agent} />
          {ahead && (
            <>
              {" "}
              (busy with <a href={transactionHref(ahead)}>{ahead}</a>)
            </>
          )}
        </Fragment>
      ))}
      {of.length > maxNames && ` and ${digits(of.length - maxNames)} more`}
    </>
  );
}

/** Names the votes, the decision or the acknowledgements that an open transaction lacks. */
export function Awaited({ by: { state, participants } }: { by: Transaction }) {
  if (state === "PREPARED") return <>the decision of its initiator</>;
  const isVoting = state === "PENDING";
  const late = participants.filter(({ vote, acknowledged }) => (isVoting ? vote === "none" : !acknowledged));
  return (
    <>
      the {isVoting ? "vote" : "acknowledgement"}
      {late.length > 1 && "s"} of {late.length > 0 ? <Participants of={late} /> : "an agent that you may not read"}
    </>
  );
}
