/**
 * The logos of well-known images and programs, from Simple Icons. The build contains only those in the table. The page loads this
 * file after the first map.
 */
import * as icons from "simple-icons";
import type { SimpleIcon } from "simple-icons";
import { rowOf } from "../../core/model/collections";
import type { NodeSummary } from "../../core/protocol/protocol";

/**
 * Each logo with the names of its images and programs. `NAME` matches with any owner, `OWNER/NAME` only with this owner, and
 * `/NAME` only a program or an official image. A wrong logo is worse than none, so a common word needs one of the last two forms.
 *
 * Some logos have a licence of their own. `tests/logos.test.ts` accepts only permissive ones.
 */
export const LOGOS: readonly [SimpleIcon, string][] = [
  // Databases and storage
  [icons.siPostgresql, "postgres postgresql postmaster postgis"],
  [icons.siMysql, "mysql mysqld mysql-server"],
  [icons.siMariadb, "mariadb mariadbd mariadb-galera"],
  [icons.siMongodb, "mongo mongod mongos mongodb mongodb-community-server"],
  [icons.siRedis, "redis redis-server redis-sentinel redis-cluster redis-stack redis-stack-server"],
  [icons.siElasticsearch, "elasticsearch"],
  [icons.siOpensearch, "opensearch opensearch-dashboards"],
  [icons.siEtcd, "etcd"],
  [icons.siClickhouse, "clickhouse clickhouse-server"],
  [icons.siCockroachlabs, "cockroach"],
  [icons.siCouchbase, "couchbase couchbase/server"],
  [icons.siApachecassandra, "cassandra"],
  [icons.siApachecouchdb, "couchdb"],
  [icons.siApachesolr, "solr"],
  [icons.siInfluxdb, "influxdb influxd"],
  [icons.siTimescale, "timescaledb timescaledb-ha"],
  [icons.siNeo4j, "neo4j"],
  [icons.siScylladb, "scylladb/scylla /scylla"],
  [icons.siMeilisearch, "meilisearch"],
  [icons.siQdrant, "qdrant"],
  [icons.siMinio, "minio"],
  [icons.siCeph, "ceph ceph-mon ceph-mgr ceph-osd"],
  // Queues and jobs
  [icons.siRabbitmq, "rabbitmq"],
  [icons.siApachekafka, "kafka cp-kafka"],
  [icons.siApachepulsar, "apachepulsar/pulsar"],
  [icons.siNatsdotio, "nats nats-server"],
  [icons.siEclipsemosquitto, "mosquitto eclipse-mosquitto"],
  [icons.siCelery, "celery"],
  [icons.siTemporal, "temporalio/server temporalio/auto-setup"],
  [icons.siApacheairflow, "airflow"],
  [icons.siApachespark, "/spark apache/spark bitnami/spark"],
  // Web servers, proxies and networks
  [icons.siNginx, "nginx nginx-unprivileged nginx-ingress ingress-nginx/controller"],
  [icons.siNginxproxymanager, "nginx-proxy-manager"],
  [icons.siTraefikproxy, "traefik mirrored-library-traefik"],
  [icons.siCaddy, "caddy"],
  [icons.siApache, "httpd apache2 bitnami/apache"],
  [icons.siApachetomcat, "tomcat"],
  [icons.siHaproxy, "haproxy"],
  [icons.siEnvoyproxy, "/envoy envoyproxy/envoy"],
  [icons.siKong, "kong kong-gateway"],
  [icons.siIstio, "istio/pilot istio/proxyv2 pilot-agent pilot-discovery"],
  [icons.siLinkerd, "linkerd/proxy linkerd/controller linkerd2-proxy"],
  [icons.siCilium, "cilium cilium-agent"],
  [icons.siCloudflare, "cloudflared"],
  [icons.siWireguard, "wireguard wg-easy"],
  [icons.siTailscale, "tailscale tailscaled"],
  [icons.siOpenvpn, "openvpn"],
  [icons.siPihole, "pihole pihole-ftl"],
  [icons.siAdguard, "adguardhome"],
  // Containers and clusters
  [icons.siDocker, "docker dockerd docker-proxy"],
  [icons.siContainerd, "containerd containerd-shim containerd-shim-runc-v2"],
  [icons.siKubernetes, "kubelet kube-proxy kube-apiserver kube-scheduler kube-controller-manager"],
  [icons.siK3s, "k3s k3s-server k3s-agent"],
  [icons.siRancher, "rancher"],
  [icons.siPortainer, "portainer portainer-ce portainer-ee portainer/agent"],
  [icons.siWatchtower, "/watchtower containrrr/watchtower"],
  [icons.siLonghorn, "longhorn-manager longhorn-engine longhorn-instance-manager"],
  [icons.siConsul, "consul"],
  [icons.siNomad, "/nomad hashicorp/nomad"],
  [icons.siQemu, "qemu-kvm qemu-system-x86 qemu-system-x86_64"],
  // Monitoring
  [
    icons.siPrometheus,
    "prometheus prom/alertmanager prometheus/alertmanager prom/node-exporter prometheus/node-exporter",
  ],
  [icons.siGrafana, "grafana grafana-oss grafana-enterprise grafana-server"],
  [icons.siKibana, "kibana"],
  [icons.siLogstash, "logstash"],
  [icons.siBeats, "filebeat metricbeat"],
  [icons.siVictoriametrics, "victoria-metrics vmagent"],
  [icons.siThanos, "thanos"],
  [icons.siFluentd, "fluentd"],
  [icons.siFluentbit, "fluent-bit"],
  [icons.siGraylog, "graylog"],
  [icons.siNetdata, "netdata"],
  [icons.siDatadog, "datadog/agent datadoghq/agent"],
  [icons.siSentry, "/sentry getsentry/sentry"],
  [icons.siUptimekuma, "uptime-kuma"],
  // Logins and secrets
  [icons.siVault, "/vault hashicorp/vault"],
  [icons.siAuthelia, "authelia"],
  [icons.siAuthentik, "goauthentik/server"],
  [icons.siVaultwarden, "vaultwarden vaultwarden/server"],
  // Development
  [icons.siGitlab, "gitlab-ce gitlab-ee gitlab-runner"],
  [icons.siGitea, "gitea"],
  [icons.siArgo, "argocd"],
  [icons.siSonarqubeserver, "sonarqube"],
  [icons.siSonatype, "nexus3"],
  [icons.siAdminer, "adminer"],
  [icons.siPhpmyadmin, "phpmyadmin"],
  [icons.siJupyter, "jupyterhub jupyter-lab"],
  [icons.siOllama, "ollama"],
  // Applications
  [icons.siWordpress, "wordpress"],
  [icons.siGhost, "/ghost bitnami/ghost"],
  [icons.siDrupal, "drupal"],
  [icons.siNextcloud, "nextcloud"],
  [icons.siMattermost, "mattermost mattermost-team-edition mattermost-enterprise-edition"],
  [icons.siRocketdotchat, "rocket.chat"],
  [icons.siMastodon, "mastodon"],
  [icons.siMetabase, "metabase"],
  [icons.siMatomo, "matomo"],
  [icons.siOdoo, "odoo"],
  [icons.siN8n, "n8n"],
  [icons.siNodered, "node-red"],
  [icons.siHomeassistant, "home-assistant homeassistant"],
  [icons.siZigbee2mqtt, "zigbee2mqtt"],
  [icons.siJellyfin, "jellyfin"],
  [icons.siPlex, "linuxserver/plex plexinc/pms-docker"],
  [icons.siImmich, "immich-server immich-machine-learning"],
  [icons.siPaperlessngx, "paperless-ngx"],
  [icons.siSyncthing, "syncthing"],
  // Languages and base images
  [icons.siPython, "python"],
  [icons.siGunicorn, "gunicorn"],
  [icons.siNodedotjs, "/node bitnami/node nodejs"],
  [icons.siBun, "/bun oven/bun"],
  [icons.siOpenjdk, "java openjdk eclipse-temurin amazoncorretto"],
  [icons.siGo, "golang /go"],
  [icons.siDotnet, "dotnet dotnet/aspnet dotnet/runtime"],
  [icons.siErlang, "erlang beam.smp"],
  [icons.siElixir, "elixir"],
  [icons.siPerl, "perl"],
  [icons.siAlpinelinux, "/alpine"],
  [icons.siUbuntu, "/ubuntu"],
  [icons.siCurl, "curl"],
];

const BY_NAME = new Map(LOGOS.flatMap(([icon, names]) => names.split(" ").map((name) => [name, icon])));

/** A pod or a workload has a logo only if all its images have the same one. Otherwise it could get that of a sidecar. */
export function findLogo(node: NodeSummary): SimpleIcon | undefined {
  const [first, ...others] = namesOf(node).map(byName);
  return others.every((other) => other === first) ? first : undefined;
}

/** The program or the images of a node. The rank of other nodes can be a host name, which says nothing about the program. */
function namesOf(node: NodeSummary): string[] {
  if (node.shape === "square" || node.id.endsWith(";<container_image>")) return [node.rank];
  if (["systemd unit", "program"].includes(rowOf(node, "kind"))) return [node.label];
  const image = node.parents.find(({ topologyId }) => topologyId === "containers-by-image");
  return image ? [image.label] : rowOf(node, "images").split(", ");
}

/** Ignores the registry, the tag and the digest of an image, and the version in a name such as `python3.12`. */
function byName(reference: string): SimpleIcon | undefined {
  const [last = "", parent = ""] = reference.toLowerCase().split("/").reverse();
  const name = last.replace(/[:@].*/, "").replace(/^python[\d.]+$/, "python");
  const owner = /[.:]|^(library|localhost)$/.test(parent) ? "" : parent;
  return BY_NAME.get(`${owner}/${name}`) ?? BY_NAME.get(name);
}
