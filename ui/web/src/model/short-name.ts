/** Compose begins each name with that of the project. This removes the part `group`: `shop-api-1` becomes `api-1`. */
export function shortName(name: string, group: string): string {
  const rest = name.startsWith(group) ? /^[-_](\D.*)/.exec(name.slice(group.length))?.[1] : undefined;
  return rest ?? name;
}
