/** The image of a container. The peer sends its name and its tag as two rows. */
import { rowOf } from "./collections";
import type { NodeSummary, Parent } from "../protocol/protocol";

export const IMAGE_NAME = "docker_image_name";
export const IMAGE_TAG = "docker_image_tag";

/** The name of a parent. An image gets the tag that the node runs. The live stream leaves out the tag `latest`. */
export function parentName(node: NodeSummary, { topologyId, label }: Parent): string {
  const tag = topologyId === "containers-by-image" ? rowOf(node, IMAGE_TAG) : "";
  return tag === "" ? label : `${label}:${tag}`;
}
