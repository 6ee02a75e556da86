// A research agent that survives kill -9. Start it twice: one works, the other one waits and takes over.
import { done, Hawser } from "hawserdb";

const hawser = new Hawser(); // $HAWSER_URL, or the node on this machine
const pause = Number(process.argv[2] ?? 3000); // ms

async function search(topic: string): Promise<string> {
  console.log("searching", topic); // a call to the world outside
  await new Promise((resolve) => setTimeout(resolve, pause));
  return `facts about ${topic}`;
}

const start = { todo: ["ropes", "knots", "anchors", "chains"], notes: {} as Record<string, string> };

// When a step returns, its turn.state is saved. When it fails, its changes are dropped.
const { notes } = await hawser.run(
  "crew/researcher",
  async (turn) => {
    const topic = turn.state.todo.shift();
    if (!topic) return done;
    turn.state.notes[topic] = await turn.effect(`search ${topic}`, () => search(topic), { onUnknown: "retry" });
    console.log("noted", topic);
  },
  { start, ttl: 1000 },
);
console.log("notes:", Object.keys(notes).join(", "));

const agent = hawser.agent("crew/researcher");
for await (const version of agent.versions({ limit: 2 })) {
  console.log(`version ${version.version}: ${version.size} bytes, ${version.created_at}`);
}

// The lock admits one process at a time. The transaction changes both agents or neither.
await hawser.lock("report", () =>
  hawser.transaction(async (t) => {
    await t.save("crew/editor", { inbox: Object.values(notes) });
    (await t.load("crew/log", { default: { reports: 0 } })).reports += 1;
  }),
);
