/**
 * A name such as `scope-containers-2026-12-24-140320.svg`. The time is in the zone of the browser. Without a time, a new file can replace the
 * old one in a repository.
 */
export function fileName(subject: string, extension: string, atMs?: number): string {
  return `${["scope", subject, ...(atMs === undefined ? [] : [formatStamp(atMs)])].join("-")}.${extension}`;
}

function formatStamp(atMs: number): string {
  const local = new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000);
  return local.toISOString().slice(0, 19).replace("T", "-").replaceAll(":", "");
}
