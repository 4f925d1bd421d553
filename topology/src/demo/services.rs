//! The services of a demo: a shop, and others that a team usually has.

use std::net::Ipv4Addr;

/// A service of a compose project.
#[derive(Clone, Copy, Debug)]
pub(super) struct Service {
    /// Its name. It is unique among [`SERVICES`].
    pub(super) name: &'static str,
    pub(super) project: &'static str,
    pub(super) image: &'static str,
    /// The port on which it accepts connections. `None` if it accepts none.
    pub(super) port: Option<u16>,
    /// The services that it connects to: names in [`SERVICES`] or in [`OUTSIDE`].
    pub(super) uses: &'static [&'static str],
    /// Typical CPU usage of a container, in hundredths of a percent of its host. An idle service has 0.
    pub(super) cpu: u32,
    pub(super) memory_mib: u32,
    /// Number of its clients on the Internet. If it has any, its port is published.
    pub(super) visitors: u8,
    /// Whether its containers end after some minutes, and new ones start.
    pub(super) is_job: bool,
    /// The host name under which the proxy serves it.
    pub(super) site: Option<&'static str>,
    /// The service whose volume it reads.
    pub(super) reads: Option<&'static str>,
    /// The service whose network namespace it uses. A service with a port, or one that uses other containers, must have its own.
    pub(super) sidecar_of: Option<&'static str>,
}

const fn service(
    project: &'static str,
    name: &'static str,
    image: &'static str,
    port: u16,
    uses: &'static [&'static str],
    (cpu, memory_mib): (u32, u32),
) -> Service {
    let port = if port == 0 { None } else { Some(port) };
    Service {
        name,
        project,
        image,
        port,
        uses,
        cpu,
        memory_mib,
        visitors: 0,
        is_job: false,
        site: None,
        reads: None,
        sidecar_of: None,
    }
}

/// The service of each container. A service that is listed several times has several containers. A small demo has only the
/// first containers, so the most important ones come first. A large demo has several copies of all.
#[rustfmt::skip] // ten in each line
pub(super) const CONTAINERS: [&str; 50] = [
    "proxy", "web", "api", "postgres", "redis", "worker", "worker", "rabbitmq", "web", "adminer",
    "worker", "worker", "worker", "web", "api", "search", "mailer", "report", "scheduler", "backup",
    "wordpress", "mariadb", "prometheus", "grafana", "loki", "exporter", "exporter", "exporter", "exporter", "alertmanager",
    "gitea", "gitea-db", "runner", "runner", "registry", "minio", "keycloak", "keycloak-db", "vault", "mailpit",
    "homepage", "uptime", "docs", "dns", "vpn", "pgadmin", "watchtower", "nextcloud", "nextcloud-db", "paperless",
];

/// DNS names outside the cluster, with an address in the network of the hosts, or from the ranges for documentation (RFC 5737).
pub(super) const OUTSIDE: [(&str, Ipv4Addr); 8] = [
    ("nas.example.org", Ipv4Addr::new(10, 0, 9, 20)),
    ("ldap.example.org", Ipv4Addr::new(10, 0, 9, 30)),
    ("api.stripe.com", Ipv4Addr::new(198, 51, 100, 10)),
    ("smtp.sendgrid.net", Ipv4Addr::new(198, 51, 100, 20)),
    ("backups.s3.eu-central-1.amazonaws.com", Ipv4Addr::new(198, 51, 100, 30)),
    ("registry-1.docker.io", Ipv4Addr::new(198, 51, 100, 40)),
    ("github.com", Ipv4Addr::new(198, 51, 100, 50)),
    ("hooks.slack.com", Ipv4Addr::new(198, 51, 100, 60)),
];

#[rustfmt::skip] // a table
pub(super) static SERVICES: [Service; 39] = [
    Service { visitors: 6, ..service("shop", "proxy", "traefik:3.2", 80, &["web", "api", "wordpress", "grafana", "gitea", "keycloak"], (90, 70)) },
    Service { site: Some("shop.example.org"), ..service("shop", "web", "example.org/shop/web:5.2", 3000, &["api", "redis"], (220, 180)) },
    service("shop", "api", "example.org/shop/api:5.2", 8080, &["postgres", "redis", "rabbitmq", "search", "api.stripe.com"], (450, 310)),
    service("shop", "postgres", "postgres:17", 5432, &[], (600, 900)),
    service("shop", "redis", "redis:7.4-alpine", 6379, &[], (60, 45)),
    service("shop", "rabbitmq", "rabbitmq:4-management", 5672, &[], (80, 160)),
    service("shop", "worker", "example.org/shop/worker:5.2", 0, &["rabbitmq", "postgres", "redis"], (300, 240)),
    service("shop", "search", "elasticsearch:8.17.0", 9200, &[], (150, 1900)),
    service("shop", "mailer", "example.org/shop/mailer:2.0", 0, &["rabbitmq", "smtp.sendgrid.net"], (10, 60)),
    Service { is_job: true, ..service("shop", "report", "example.org/shop/report:1.4", 0, &["postgres"], (900, 400)) },
    service("shop", "scheduler", "example.org/shop/scheduler:5.2", 0, &["rabbitmq", "api", "search"], (5, 50)),
    Service { reads: Some("api"), ..service("shop", "backup", "example.org/ops/backup:1.1", 0, &["postgres", "backups.s3.eu-central-1.amazonaws.com"], (40, 80)) },
    service("shop", "adminer", "adminer:5", 8080, &[], (0, 20)),
    Service { site: Some("blog.example.org"), ..service("blog", "wordpress", "wordpress:6.7-apache", 80, &["mariadb"], (30, 220)) },
    service("blog", "mariadb", "mariadb:11.4", 3306, &[], (20, 260)),
    service("monitoring", "prometheus", "prom/prometheus:v3.1.0", 9090, &["exporter", "alertmanager", "rabbitmq"], (120, 700)),
    Service { site: Some("grafana.example.org"), ..service("monitoring", "grafana", "grafana/grafana:11.4.0", 3000, &["prometheus", "loki"], (15, 190)) },
    service("monitoring", "loki", "grafana/loki:3.3.2", 3100, &[], (40, 330)),
    service("monitoring", "exporter", "prom/node-exporter:v1.8.2", 9100, &[], (3, 25)),
    service("monitoring", "alertmanager", "prom/alertmanager:v0.28.0", 9093, &["hooks.slack.com"], (2, 40)),
    Service { site: Some("git.example.org"), ..service("git", "gitea", "gitea/gitea:1.22", 3000, &["gitea-db"], (25, 210)) },
    service("git", "gitea-db", "postgres:17", 5432, &[], (10, 120)),
    service("git", "runner", "gitea/act_runner:0.2.11", 0, &["gitea", "github.com"], (70, 90)),
    service("git", "registry", "registry:2", 5000, &[], (0, 30)),
    service("tools", "minio", "minio/minio:latest", 9000, &["nas.example.org"], (20, 150)),
    Service { site: Some("login.example.org"), ..service("tools", "keycloak", "quay.io/keycloak/keycloak:26.0", 8080, &["keycloak-db", "ldap.example.org"], (10, 620)) },
    service("tools", "keycloak-db", "postgres:16", 5432, &[], (3, 70)),
    service("tools", "vault", "hashicorp/vault:1.18", 8200, &[], (0, 110)),
    service("tools", "mailpit", "axllent/mailpit:v1.21", 8025, &[], (0, 20)),
    service("tools", "homepage", "ghcr.io/gethomepage/homepage:v0.10", 3000, &[], (0, 130)),
    service("tools", "uptime", "louislam/uptime-kuma:1", 3001, &[], (5, 140)),
    service("tools", "docs", "nginx:1.27-alpine", 80, &[], (0, 10)),
    service("tools", "dns", "adguard/adguardhome:v0.107.55", 53, &[], (1, 60)),
    service("tools", "vpn", "linuxserver/wireguard:latest", 0, &[], (0, 15)),
    service("tools", "pgadmin", "dpage/pgadmin4:8", 80, &[], (0, 240)),
    Service { sidecar_of: Some("vpn"), ..service("tools", "watchtower", "containrrr/watchtower:1.7.1", 0, &["registry-1.docker.io"], (0, 15)) },
    service("tools", "paperless", "ghcr.io/paperless-ngx/paperless-ngx:2.13", 8000, &[], (0, 380)),
    service("cloud", "nextcloud", "nextcloud:30-apache", 80, &["nextcloud-db"], (12, 300)),
    service("cloud", "nextcloud-db", "mariadb:11.4", 3306, &[], (6, 180)),
];
