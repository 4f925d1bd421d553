/** A second live stream, for the nodes of another topology than that of the map. */
import { LiveNodes } from "../protocol/live";
import type { NodeSummary } from "../protocol/protocol";
import { INITIAL, reduce } from "../model/state";
import type { JobQueue, Steps } from "../steps";
import { LiveStream } from "./live";

/** Calls `onChange` with all nodes of the stream at `url` after each of its messages. Returns a function that stops this. */
export function watchMembers(
  url: string,
  jobs: JobQueue,
  onChange: (nodes: ReadonlyMap<string, NodeSummary>) => void,
): () => void {
  const nodes = new LiveNodes();
  let state = INITIAL;
  let isOpen = true;
  function* apply(message: unknown): Steps {
    const diff = yield* nodes.apply(message);
    if (!diff || !isOpen) return;
    state = reduce(state, { type: "diff", topologyId: state.view.topologyId, diff });
    onChange(state.nodes);
  }
  // The stream of the map reports the state of the connection.
  const ignore = (): void => undefined;
  const stream = new LiveStream(url, {
    onUp: ignore,
    onLost: ignore,
    onMessage: (message) => jobs.add(apply(message)),
  });
  return () => {
    stream.close();
    isOpen = false;
  };
}
