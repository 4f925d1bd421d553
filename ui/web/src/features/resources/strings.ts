/** The texts of the resources view. */
import { plural } from "../../core/format";

export const resourceStrings = {
  label: "Resources",
  resource: "Size of the boxes",
  resources: { cpu: "CPU", memory: "Memory" },
  cores: (number: string): string => `${number} ${number === "1" ? "core" : "cores"}`,
  onlyContainers: "Only containers",
  onlyContainersHint: "Let the containers of each host fill the whole width",
  sort: "Sort",
  sortHint: "Sort by the current values. Updates never change the order",
  path: "Zoom",
  allHosts: "All hosts",
  zoomInto: (name: string): string => `Zoom into ${name}`,
  zoomHint: "Click to zoom in.",

  hosts: (count: number): string => plural(count, "host", "hosts"),
  containers: (count: number): string => plural(count, "container", "containers"),
  processes: (count: number): string => plural(count, "process", "processes"),
  kinds: { host: "Host", container: "Container", process: "Process", outside: "" },
  outside: "Outside containers",
  inContainers: "In containers",
  unused: "Unused",
  outsideHelp: "The host's usage minus that of its containers. It includes the kernel.",
  unmeasured: (containers: string): string => `It also includes ${containers} without a value.`,
  of: (part: string, whole: string): string => `${part} of ${whole}`,
  limit: (limit: string): string => `limit ${limit}`,
  noValue: "no value",
  silent: (age: string): string => (age === "" ? "not recorded" : `silent for ${age}`),

  how: "The bars of a list have one scale. The boxes magnify the used part.",
  shrunk: "Sum exceeds the parent",
  excess: (parts: string, sum: string, whole: string): string =>
    `The sum of ${parts} is ${sum}, but the whole is ${whole}. So the boxes are drawn smaller.`,
  excessReasons: {
    cpu: "The values were measured at different times.",
    memory: "Shared memory counts more than once.",
  },

  loading: "Loading…",
  noParts: "No values of containers and processes.",
  noPartsInPast: "The history has no values of this host's containers and processes.",
  noProcesses: "No known processes.",
  partsFailed: "The host did not send the containers and processes. The page tries again.",
  hostsFailed: "The host did not send the hosts of this moment. The page tries again.",
  noHosts: "No host is known.",
  nothingFound: "The search finds nothing here.",
  gone: "This host or container is not on the map, or has no values.",
} as const;
