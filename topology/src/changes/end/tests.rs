use super::*;
use crate::ContainerId;

fn end(name: &str, image: &str, labels: &[(&str, &str)]) -> (EndKind, String) {
    let labels = labels.iter().map(|&(label, value)| (label.to_owned(), value.to_owned())).collect();
    let id = ContainerId::new(&"0123456789abcdef".repeat(4)).expect("a valid ID");
    let end =
        End::of_container("a", &Container { name: name.into(), image: image.into(), labels, ..Container::new(id) });
    (end.kind, end.to_string())
}

#[test]
fn a_container_has_its_name_only_if_somebody_chose_it() {
    let cases = [
        // name, image, kind and name of the end
        ("my_db", "postgres:17", EndKind::Container, "my_db"),
        ("happy_path_test", "postgres:17", EndKind::Container, "happy_path_test"),
        ("eager_turing", "postgres:17", EndKind::Image, "postgres"),
        ("zen_bell7", "registry:5000/db@sha256:00", EndKind::Image, "registry:5000/db"),
        ("job-0f8fad5b-d9cb-469f-a165-70867728950e", "runner:2", EndKind::Image, "runner"),
        ("", "", EndKind::Container, "0123456789ab"),
    ];
    for (name, image, kind, want) in cases {
        assert_eq!(end(name, image, &[]), (kind, want.to_owned()), "{name}");
    }
}

#[test]
fn a_container_of_a_service_has_the_name_of_the_service() {
    let compose = [("com.docker.compose.project", "shop"), ("com.docker.compose.service", "web")];
    let swarm = [("com.docker.stack.namespace", "blog"), ("com.docker.swarm.service.name", "blog_db")];
    assert_eq!(end("shop-web-2", "web", &compose), (EndKind::Service, "shop/web".into()));
    for (value, want) in [("True", "shop/web:run"), ("False", "shop/web")] {
        let labels = [&compose[..], &[("com.docker.compose.oneoff", value)]].concat();
        assert_eq!(end("shop-web-run-1f", "web", &labels), (EndKind::Service, want.into()));
        assert_eq!(crate::model::workload::service_name(want), "shop/web");
    }
    assert_eq!(end("blog_db.1.x", "db", &[compose, swarm].concat()), (EndKind::Service, "blog/db".into()));
    assert_eq!(end("blog_db.1.x", "db", &swarm[1..]), (EndKind::Service, "blog_db".into()));
}

#[test]
fn all_pods_of_a_workload_have_one_name() {
    let long = "a".repeat(52);
    let cases = [
        ("web-7d4b9c8f6d-x2x5k", "web"),
        ("node-exporter-x2x5k", "node-exporter"),
        ("api-v2-x2x5k", "api-v2"),
        ("backup-29012345-x2x5k", "backup"),
        ("kafka-12", "kafka"),
        ("etcd-master", "etcd-master"),
        (&format!("{long}-7d4b9x2x5k"), &long),
    ];
    for (pod, want) in cases {
        let labels = [("io.kubernetes.pod.namespace", "prod"), ("io.kubernetes.pod.name", pod)];
        for (name, image) in [("app", "app:1"), (pod, "registry.k8s.io/pause:3.10")] {
            assert_eq!(end(name, image, &labels), (EndKind::Service, format!("prod/{want}")), "{pod}");
        }
    }
}
