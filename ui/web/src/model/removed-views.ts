/** What the page says when an old link selects a view that it no longer has. */

interface RemovedView {
  parameter: string;
  value: string;
  /** Names the replacement. */
  notice: string;
}

const REMOVED_VIEWS: readonly RemovedView[] = [
  {
    parameter: "view",
    value: "honeycomb",
    notice: "The Honeycomb was removed. Choose Resources or Table in the menu View instead.",
  },
  {
    parameter: "layer",
    value: "networks",
    notice:
      "The layer of networks was removed. The details of a container list its networks, and the search network:NAME finds the members of one.",
  },
  {
    parameter: "layer",
    value: "volumes",
    notice:
      "The layer of volumes was removed. The details of a container list its mounts, and the search mount:NAME finds the users of a volume.",
  },
];

/** The notice for the hash of a URL. Empty if the hash selects nothing that was removed. */
export function removedViewNotice(hash: string): string {
  const params = new URLSearchParams(hash.replace(/^[^?]*/, ""));
  return REMOVED_VIEWS.find(({ parameter, value }) => params.get(parameter) === value)?.notice ?? "";
}
