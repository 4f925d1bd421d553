/** Describes rows and boxes in words. */
import { formatBytes, formatNumber, formatPercent } from "../../core/format";
import { groupOf } from "../../core/model/grouping";
import type { Box } from "./boxes";
import { resourceStrings as words } from "./strings";
import { excessOf, sumOf, type Resource, type Usage } from "./usage";

/** Most containers use less than a hundredth of a core. So small numbers have two significant digits. */
export function formatAmount(value: number | null, resource: Resource): string {
  if (value === null) return words.noValue;
  if (resource === "memory") return formatBytes(value);
  return words.cores(value < 1 ? String(Number(value.toPrecision(2))) : formatNumber(value));
}

export function nameOf({ kind, node }: Usage): string {
  return kind === "outside" ? words.outside : node.label;
}

/** The name for a box with room for about `chars` characters. A longer name loses its project, so that its own part stays visible. */
export function nameWithin(usage: Usage, chars: number): string {
  const name = nameOf(usage);
  return name.length > chars ? shortName(name, groupOf(usage.node, "project")) : name;
}

/** Compose begins each name with that of the project. This removes it: `shop-api-1` becomes `api-1`. */
function shortName(name: string, project: string): string {
  const rest = name.startsWith(project) ? /^[-_](\D.*)/.exec(name.slice(project.length))?.[1] : undefined;
  return rest ?? name;
}

/** `3 GB of 8 GB · 37.5 %`, or only the value if there is no capacity. */
export function amountOf({ value, capacity }: Pick<Usage, "value" | "capacity">, resource: Resource): string {
  const amount = formatAmount(value, resource);
  if (value === null || capacity === null) return amount;
  return `${words.of(amount, formatAmount(capacity, resource))} · ${formatPercent((100 * value) / capacity)}`;
}

/** `3 containers` or `12 processes`. */
export function countOf(parts: readonly Usage[]): string {
  const nodes = parts.filter(({ kind }) => kind !== "outside");
  return (parts[0]?.kind === "process" ? words.processes : words.containers)(nodes.length);
}

/** Says that the parts add up to more than the whole. Empty if they do not. */
export function excessNoteOf(usage: Usage, resource: Resource): string {
  const sum = excessOf(usage);
  if (sum === null) return "";
  const note = words.excess(
    countOf(usage.parts),
    formatAmount(sum, resource),
    formatAmount(usage.value, resource),
  );
  return `${note} ${words.excessReasons[resource]}`;
}

/** The tooltip of a box. The first line is its title. */
export function linesOf({ parts, parent }: Box, host: Usage, resource: Resource): string[] {
  const only = parts.length === 1 ? parts[0] : undefined;
  const value = only ? only.value : sumOf(parts);
  const share = value !== null && host.capacity !== null ? formatPercent((100 * value) / host.capacity) : "";
  const amounts = [
    formatAmount(value, resource),
    share && words.of(share, host.node.label),
    only?.capacity ? words.limit(formatAmount(only.capacity, resource)) : "",
  ];
  return [
    only ? nameOf(only) : countOf(parts),
    amounts.filter((text) => text !== "").join(" · "),
    only ? aboutOf(only, parent) : namesOf(parts),
    excessNoteOf(parent, resource),
    only && only.kind !== "outside" ? "" : words.zoomHint,
  ].filter((line) => line !== "");
}

function aboutOf({ kind, node }: Usage, parent: Usage): string {
  if (kind !== "outside") return [`${words.kinds[kind]} · ${node.labelMinor}`, ...node.troubles].join(" · ");
  const unmeasured = parent.parts.filter(({ value }) => value === null);
  return [words.outsideHelp, ...(unmeasured.length > 0 ? [words.unmeasured(countOf(unmeasured))] : [])].join(
    " ",
  );
}

function namesOf(parts: readonly Usage[]): string {
  const NAMES_MAX = 5;
  return [...parts.slice(0, NAMES_MAX).map(nameOf), ...(parts.length > NAMES_MAX ? ["…"] : [])].join(", ");
}
