/** Texts of the menu "Share" and of the files. The page loads them when the user opens the menu. */
import { rfc3339 } from "../../core/times";

export const shareStrings = {
  save: "Save as a file",
  copyLink: "Copy link",
  rows: {
    link: { title: "Link", hint: "Opens this view. Contains no token" },
    readOnly: { title: "Read-only link", hint: "For others" },
    picture: { title: "Picture", hint: "The map, with its folded groups" },
    tables: { title: "Tables", hint: "CSV for spreadsheets" },
    data: { title: "Data", hint: "JSON for scripts" },
  },
  createReadOnly: "Show link and QR code",
  theReadOnlyLink: "the read-only link",
  membersOnly:
    "Your sign-in cannot be shared. Copy the link for other members, or ask the people who run this service for an invitation.",
  qrCode: "QR code of the read-only link",
  noQrCode: "The link is too long for a QR code.",
  readOnlyUntil: (ms: number): string =>
    `Everyone with this link can see the whole map, but no logs, and can change nothing. It ends on ${new Date(ms).toLocaleString([], { dateStyle: "medium", timeStyle: "short" })}, or when your own token is revoked.`,
  needsNoToken: "The link has no token, because this page shows its map without one.",
  onlyOnMap: "Switch to the map first",
  buttons: {
    svg: "SVG",
    png: "PNG",
    nodes: "Items",
    edges: "Connections",
    view: "This view",
    report: "Everything",
  },

  saving: "Creating the file…",
  saved: (name: string): string => `Saved ${name}.`,
  notSaved: (reason: string): string => `The file was not saved. ${reason}`,
  noNodes: "The map is empty.",
  unreachable: "The host does not respond. Try again when the page is connected.",
  refused: (status: number): string => `The host responded with status ${status}.`,
  pngReduced:
    "The map is too large for readable names in a PNG. Save it as SVG, or hide items with the search.",
  caption: (title: string, filter: string, metric: string, atMs: number): string =>
    [
      title,
      filter && `only ${filter}`,
      metric && `filled by ${metric}`,
      rfc3339(atMs - (atMs % 1000))
        .replace("T", " ")
        .replace("Z", " UTC"),
    ]
      .filter((part) => part !== "")
      .join(" · "),
  connectionColumns: [
    "Client",
    "Client host",
    "Server",
    "Server host",
    "Ports",
    "Open connections",
    "Sent (B/s)",
    "Received (B/s)",
  ],

  screens: "Show on another screen",
  kiosk: "Wall screen",
  kioskHint: "Shows this view without bars, and keeps it up to date.",
  kioskLink: "Link for a wall screen",
  kioskStart: "Use this screen",
  embed: "Embed in a page",
  embedHint: "Shows this view in a wiki or dashboard. A frame never has controls.",
  embedCode: "HTML of the frame",
  embedAllowed: (origins: readonly string[]): string =>
    `Allowed on ${origins.join(", ")}. For other sites, start scope with \`--allow-embed ORIGIN\`.`,
  embedForbidden:
    "No site may embed this page yet. Start scope with `--allow-embed https://wiki.example.org`.",
  embedHosted: "This service allows no site to embed its pages.",
  frameTitle: (title: string): string => `scope: ${title}`,
  viewLink: "View link or token",
  viewLinkHow:
    "If the page needs a token, create a read-only link above. For a screen that outlasts your login, paste the output of `scope login --role view --token --expires 90d`.",
  invitationHow: "Paste an invitation to add it to the link.",
  pasted: {
    added: "Everyone who gets this text can see the whole map, until the token expires.",
    code: "This link works only once. Add `--token` to `scope login` to get one that lasts.",
    strong: "This token allows more than viewing, so it is not included. Create one with `--role view`.",
    unreadable: "This is not a view link.",
  },
  copy: "Copy",
  copied: "Copied",
  notCopied: "The browser does not allow copying. Select the text and copy it.",
  localAddress:
    "This address works only on this machine. Open the page with the name of its host to get one for others.",
} as const;
