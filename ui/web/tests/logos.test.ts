import { expect, test } from "vitest";
import { findLogo, LOGOS } from "../src/map/logos/logo-table";
import { node } from "./fixtures";

const container = (label: string) => ({
  shape: "hexagon",
  parents: [{ id: "i", label, topologyId: "containers-by-image" }],
});
const program = (rank: string) => ({ shape: "square", rank });
const pod = (value: string) => ({ shape: "heptagon", metadata: [{ id: "images", value }] });

test.each<[object, string | undefined]>([
  [container("postgres"), "PostgreSQL"],
  [container("bitnami/postgresql"), "PostgreSQL"],
  [container("docker.io/library/node"), "Node.js"],
  [container("localhost:5000/node"), "Node.js"],
  [container("registry.k8s.io/etcd"), "etcd"],
  [container("registry.k8s.io/ingress-nginx/controller"), "NGINX"],
  [container("calico/node"), undefined],
  [container("shop/controller"), undefined],
  [container("shop/vault"), undefined],
  [container("shop/api"), undefined],
  [container("redis/api"), undefined],
  [container("postgres-exporter"), undefined],
  [container("redis-commander"), undefined],
  [container("my-go-app"), undefined],
  [container("constructor"), undefined],
  [program("redis-server"), "Redis"],
  [program("python3.12"), "Python"],
  [program("node"), "Node.js"],
  [program("node_exporter"), undefined],
  [pod("postgres:17-alpine"), "PostgreSQL"],
  [pod("ghcr.io/x/redis:7@sha256:0a, redis@sha256:1b"), "Redis"],
  [pod("nginx:1.27, shop/api:2"), undefined],
  [{ id: "redis;<container_image>", shape: "hexagon", rank: "redis" }, "Redis"],
  // A container without an image has the name of its host as its rank.
  [{ shape: "hexagon", rank: "grafana" }, undefined],
  [{ shape: "octagon", rank: "redis" }, undefined],
])("the node %j has the logo %s", (fields, title) => {
  expect(findLogo(node("a", { ...fields }))?.title).toBe(title);
});

test("no name has two logos", () => {
  const names = LOGOS.flatMap(([, names]) => names.split(" "));
  expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
});

test("all logos have permissive licences", () => {
  const permissive = ["CC0-1.0", "Apache-2.0", "BSD-3-Clause"];
  const others = LOGOS.filter(([{ license }]) => license && !permissive.includes(license.type));
  expect(others.map(([{ title }]) => title)).toEqual([]);
});
