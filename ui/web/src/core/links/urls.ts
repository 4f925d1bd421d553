/** The addresses at which a proxy serves a container. They come from labels of containers, so the page checks them again. */
import type { MetadataRow } from "../protocol/protocol";

/** The `dataType` of a row whose value is a list of addresses. */
export const URLS = "urls";

const LINKS_MAX = 8;

export interface Link {
  href: string;
  /** The host and the path, as the browser understands them. So a name with letters of other alphabets cannot imitate another name. */
  text: string;
}

/** The links in the value of a row. Only `http` and `https` addresses without a user name are links. */
export function parseLinks(value: string): Link[] {
  const links = value.split(", ", LINKS_MAX).flatMap((address) => parseLink(address) ?? []);
  return [...new Map(links.map((link) => [link.href, link])).values()];
}

export function linksOf(metadata: readonly MetadataRow[]): Link[] {
  return parseLinks(metadata.find(({ dataType }) => dataType === URLS)?.value ?? "");
}

function parseLink(address: string): Link | undefined {
  if (!/^https?:\/\//.test(address) || !URL.canParse(address)) return undefined;
  const { href, host, pathname, username, password } = new URL(address);
  return username + password === "" ? { href, text: host + pathname.replace(/\/$/, "") } : undefined;
}
