/** The texts of the layers. */
import { formatNumber, plural } from "../model/format";
import type { Layer } from "./choice";
import type { GroupKind } from "./sharing";

export const layerStrings = {
  label: "Layer",
  next: "Show the next layer",
  layers: {
    "": { name: "None", command: "Show no layer", hint: "Only the connections" },
    networks: {
      name: "Networks",
      command: "Show the layer of networks",
      hint: "Who may talk to whom, and who uses the network namespace of another container",
    },
    volumes: {
      name: "Volumes",
      command: "Show the layer of volumes",
      hint: "Who shares a volume, and who may write to it",
    },
  } satisfies Record<Layer, unknown>,

  loading: "Loading…",
  failed: (reason: string): string =>
    `The peer did not respond${reason === "" ? "" : `: ${reason}`}. The page tries again.`,
  comparing: "Layers are off while the map compares two moments.",
  empty: {
    "": "",
    networks: "No running container on this map shares a network with another one.",
    volumes: "No running container on this map shares a volume or a directory with another one.",
  } satisfies Record<Layer, string>,
  omitted: (count: number): string =>
    `The cluster is too large: the peer has left out ${plural(count, "entry", "entries")}.`,
  more: (count: number): string =>
    `${formatNumber(count)} more. Select a container or filter the map to see them.`,
  pin: "Click to pin",
  unpin: "Click to unpin",
  allHosts: "several hosts",
  tooManyPairs: "Too many pairs to draw. Point at a member to see with whom it may talk.",

  legend: {
    talks: "talks",
    mayTalk: "may talk",
    namespace: "same namespace",
    writes: "may write",
    reads: "only reads",
  },
  lineStyles: {
    talks: "Solid line",
    mayTalk: "Dashed line",
    namespace: "Double line",
    writes: "Solid line to a volume",
    reads: "Dotted line",
  },
  tag: (tag: string, name: string, host: string): string => `${tag}: ${name}${host && ` (${host})`}`,

  pairs: (talking: number, possible: number): string =>
    `${formatNumber(talking)} of ${plural(possible, "possible pair talks", "possible pairs talk")}`,
  access: (writers: number, readers: number): string =>
    [
      writers > 0 && `${formatNumber(writers)} may write`,
      readers > 0 && plural(readers, "only reads", "only read"),
    ]
      .filter(Boolean)
      .join(", "),
  usedBy: (first: string, others: number): string =>
    `network namespace, used by ${first}${others > 0 ? ` and ${formatNumber(others)} more` : ""}`,
  hidden: (count: number): string => `${formatNumber(count)} not on the map`,

  sharedTitle: "Shared with other containers",
  kinds: {
    network: "Network",
    namespace: "Network namespace of",
    volume: "Volume",
  } satisfies Record<GroupKind, string>,
  owner: "owner",
  showOnMap: (name: string): string => `Show on the map who shares ${name}`,
  moreMembers: (count: number): string => `and ${formatNumber(count)} more`,
} as const;
