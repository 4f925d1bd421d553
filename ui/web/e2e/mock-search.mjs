/**
 * The searches of the mock peer: words, `or`, `-`, `field:text` and `cpu > 5%`. The tests of the peer cover the whole language.
 */

const field = (name, example, description, values) => ({ name, example, description, values });

/** The answer of `api/search/{t}/fields`. */
export const SEARCH_FIELDS = [
  field("name", "name:web", "name of the node", ["api", "redis", "web"]),
  field("image", "image:nginx", "image of the container", ["nginx:latest", "redis:latest"]),
  field("cpu", "cpu > 50%", "share of all CPUs of the host", []),
];

const COMPARISON = /^cpu *([<>]) *([0-9]+)%?$/;

/** The answer of `api/search/{t}`: its status and its body. */
export function search(nodes, query) {
  if (query.includes("cpu > x")) {
    const error =
      "the search has an error at character 7: a number of percent is needed here, for example cpu > 50%";
    return { status: 400, body: { error, position: 7 } };
  }
  const alternatives = query
    .split(" or ")
    .map((part) => (COMPARISON.test(part) ? [part] : part.split(" ").filter((term) => term !== "")));
  const found = nodes.map((node) => [
    node.id,
    alternatives
      .map((terms) => terms.map((term) => reasonOf(node, term)))
      .find((reasons) => !reasons.includes(null)),
  ]);
  const matches = found.filter(([, reasons]) => reasons !== undefined);
  const body = {
    matches: Object.fromEntries(
      matches.map(([id, reasons]) => [id, reasons.filter((reason) => reason !== "")]),
    ),
    hidden: nodes.length - matches.length,
  };
  return { status: 200, body };
}

/** Why a node matches a term. Empty if the node lacks an excluded text, `null` if it does not match. */
function reasonOf(node, term) {
  if (term.startsWith("-")) return reasonOf(node, term.slice(1)) === null ? "" : null;
  const [, comparison, limit] = COMPARISON.exec(term) ?? [];
  if (comparison) {
    const cpu = node.metrics?.[0]?.value ?? 0;
    return (comparison === ">" ? cpu > Number(limit) : cpu < Number(limit))
      ? `cpu: ${cpu.toFixed(1)}%`
      : null;
  }
  const texts = {
    name: node.label,
    image: node.metadata?.[0]?.value ?? "",
    is: `${node.stale ? "stale" : ""}${node.troubles?.length ? " trouble" : ""}`,
    new: node.created ? "10m" : "",
    project: `"${node.metadata?.find(({ id }) => id === "compose_project")?.value ?? ""}"`,
  };
  const [name, text] = term.includes(":") ? term.split(":") : ["", term];
  const reason = Object.entries(texts).find(
    ([own, value]) => ["", own].includes(name) && value.includes(text),
  );
  return reason ? `${reason[0]}: ${reason[1]}` : null;
}
