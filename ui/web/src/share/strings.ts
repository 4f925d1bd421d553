/** Texts of the menu "Share" and of the files. The page loads them when the user opens the menu. */
import { rfc3339 } from "../history/times";

export const shareStrings = {
  save: "Save as a file",
  copyLink: "Copy link",
  rows: {
    link: { title: "Link", hint: "Opens exactly this view" },
    picture: { title: "Picture", hint: "The map, with its folded groups" },
    diagram: { title: "Diagram", hint: "All groups, as text for a README" },
    tables: { title: "Tables", hint: "CSV for spreadsheets" },
    data: { title: "Data", hint: "JSON for scripts" },
  },
  onlyOnMap: "Switch to the map first",
  buttons: {
    svg: "SVG",
    png: "PNG",
    mmd: "Mermaid",
    nodes: "Nodes",
    edges: "Edges",
    view: "This view",
    report: "Everything",
  },

  saving: "Creating the file…",
  saved: (name: string): string => `Saved ${name}.`,
  notSaved: (reason: string): string => `The file was not saved. ${reason}`,
  noNodes: "The map has no nodes.",
  unreachable: "The peer does not respond. Try again when the page is connected.",
  refused: (status: number): string => `The peer responded with status ${status}.`,
  pngReduced:
    "The map is too large for readable names in a PNG. Save it as SVG, or hide nodes with the search.",
  mermaidTooLarge:
    "The diagram is too large for the default limits of Mermaid. Save it as SVG, or hide nodes with the search.",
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
  kioskStart: "Start here",
  embed: "Embed in a page",
  embedHint: "Shows this view in a wiki or dashboard. A frame never has controls.",
  embedCode: "HTML of the frame",
  embedAllowed: (origins: readonly string[]): string =>
    `Allowed on ${origins.join(", ")}. For other sites, start the peer with \`--allow-embed ORIGIN\`.`,
  embedForbidden:
    "No site may embed this page yet. Start the peer with `--allow-embed https://wiki.example.org`.",
  embedHosted: "This service allows no site to embed its pages.",
  frameTitle: (title: string): string => `scope: ${title}`,
  viewLink: "View link or token",
  viewLinkHow:
    "Your own token is never included. If the page needs one, paste the output of `scope login --role view --token --expires 90d`.",
  invitationHow: "Your own token is never included. Paste an invitation to add it to the link.",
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
