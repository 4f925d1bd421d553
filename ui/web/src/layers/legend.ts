/** Explains the lines and the tags of a layer. */
import type { ShownGroup } from "./groups";
import type { Group } from "./sharing";
import { layerStrings } from "./strings";

/** Maximum number of tags that a saved picture explains. */
const TAGS_MAX = 60;

/** The kinds of lines that the groups of one layer have. */
export function linesOf(groups: readonly Group[]): (keyof typeof layerStrings.legend)[] {
  const has = (wanted: Group["kind"]): boolean => groups.some(({ kind }) => kind === wanted);
  if (has("volume")) return ["writes", "reads"];
  return has("namespace") ? ["talks", "mayTalk", "namespace"] : ["talks", "mayTalk"];
}

/** The host of a group as the map names it, without its domain. Empty if there is only one host. */
export function hostOf({ host }: Group, all: readonly Group[]): string {
  if (all.every((other) => other.host === host)) return "";
  return host.split(".")[0] || layerStrings.allHosts;
}

/** The paragraphs of the legend in a saved picture. */
export function legendOf(groups: readonly ShownGroup[]): string[][] {
  if (groups.length === 0) return [];
  const tags = groups
    .slice(0, TAGS_MAX)
    .map((group) => layerStrings.tag(group.tag, group.name, hostOf(group, groups)));
  if (groups.length > TAGS_MAX) tags.push(layerStrings.moreMembers(groups.length - TAGS_MAX));
  return [
    tags,
    linesOf(groups).map((line) => `${layerStrings.lineStyles[line]}: ${layerStrings.legend[line]}`),
  ];
}
