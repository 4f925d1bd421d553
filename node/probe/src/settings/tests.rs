use std::fs;
use std::os::unix::fs::symlink;

use topology::cluster::ClusterWriter;
use topology::model::fact::{Container, Fact, Mount};
use topology::model::graph::FactChange;
use topology::model::workload::labels;
use topology::{ContainerId, HostId, Timestamp};

use super::*;

/// Writes a file of the host several times, and returns the number of edits that are noticed.
fn noticed(container: Container, file: &str, writes: usize) -> usize {
    let proc_root = tempfile::tempdir().unwrap();
    let path = proc_root.path().join("1/root").join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let own = HostId::new("alpha").unwrap();
    let mut writer = ClusterWriter::default();
    writer.apply(&own, [FactChange::put(Fact::Container(container))]);
    let mut files = ConfigurationFiles::new(proc_root.path().to_owned());
    let write = |length| {
        fs::write(&path, "x".repeat(length)).unwrap();
        files.edits(&writer.cluster().host(&own).unwrap().graph, Timestamp(0)).0.len()
    };
    (0..=writes).map(write).sum()
}

fn mounting(target: &str, read_only: bool) -> Container {
    let mounts =
        vec![Mount { target: target.to_owned(), kind: "bind".to_owned(), source: "/srv".to_owned(), read_only }];
    Container { mounts, ..Container::new(ContainerId::new("web").unwrap()) }
}

#[test]
fn only_edits_of_configuration_files_count() {
    let unit = Container::new(ContainerId::new("unit-nginx").unwrap());
    let just_now = Timestamp(schedule::read_clocks().at.0 - 1000);
    let labels = [(labels::COMPOSE_FILES.to_owned(), "/srv/compose.yml,/srv/web.yml".to_owned())].into();
    let of_project = Container { labels, ..mounting("/data", true) };
    let cases = [
        (of_project.clone(), "srv/web.yml", 0),
        (of_project, "srv/app.yml", 1),
        (Container { started_at: Some(just_now), ..mounting("/data", false) }, "srv/app.ini", 0),
        (mounting("/data", false), "srv/app.ini", 1),
        (mounting("/data", false), "srv/acme.json", 0),
        (mounting("/data", true), "srv/settings.json", 1),
        (mounting("/data", true), "srv/letter.pdf", 0),
        (mounting("/etc/nginx", false), "srv/sites-enabled/default", 1),
        (mounting("/etc/nginx", false), "srv/.nginx.conf.swp", 0),
        (Container { user: Some(54_321), ..mounting("/data", true) }, "srv/app.ini", 0),
        (Container { name: "nginx".to_owned(), is_application: true, ..unit }, "etc/nginx/nginx.conf", 1),
    ];
    for (container, file, want) in cases {
        assert_eq!(noticed(container, file, 1), want, "{file}");
    }
}

#[test]
fn a_file_that_changes_all_the_time_is_no_configuration() {
    assert_eq!(noticed(mounting("/data", true), "srv/targets.yml", 30), 5);
}

#[test]
fn a_config_map_is_compared_with_its_copy_in_the_last_pod() {
    let proc_root = tempfile::tempdir().unwrap();
    let own = HostId::new("alpha").unwrap();
    let mut writer = ClusterWriter::default();
    let mut files = ConfigurationFiles::new(proc_root.path().to_owned());
    let start_pod = |(pod, text): (u64, &str)| {
        let volume = format!("pods/{pod}/volumes/kubernetes.io~configmap/settings");
        let directory = proc_root.path().join("1/root").join(&volume);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("Corefile"), text).unwrap();
        let mut container = mounting("/settings", true);
        container.mounts[0].source = format!("/{volume}");
        writer.apply(&own, [FactChange::put(Fact::Container(container))]);
        files.edits(&writer.cluster().host(&own).unwrap().graph, Timestamp(pod)).0.len()
    };
    assert_eq!([(1, "old"), (2, "old"), (3, "edited"), (4, "edited")].map(start_pod), [0, 0, 1, 0]);
}

/// A host whose containers each mount one directory at `/etc/app`.
struct Host {
    proc_root: tempfile::TempDir,
    writer: ClusterWriter,
    files: ConfigurationFiles,
}

impl Host {
    fn new() -> Self {
        let proc_root = tempfile::tempdir().unwrap();
        let files = ConfigurationFiles::new(proc_root.path().to_owned());
        Self { proc_root, writer: ClusterWriter::default(), files }
    }

    fn path(&self, on_host: &str) -> PathBuf {
        self.proc_root.path().join(format!("1/root{on_host}"))
    }

    fn edit(&self, on_host: &str) {
        let path = self.path(on_host);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, fs::read_to_string(&path).unwrap_or_default() + "x").unwrap();
    }

    /// The container has the root directory `/roots/NAME`.
    fn mount(&mut self, name: &str, pid: Option<u32>, source: &str) {
        let mut container = mounting("/etc/app", true);
        container.mounts[0].source = source.to_owned();
        if let Some(pid) = pid {
            let process = self.proc_root.path().join(pid.to_string());
            fs::create_dir(&process).unwrap();
            symlink(self.path(&format!("/roots/{name}")), process.join("root")).unwrap();
        }
        self.run(Container { id: ContainerId::new(name).unwrap(), name: name.to_owned(), init_pid: pid, ..container });
    }

    fn run(&mut self, container: Container) {
        self.writer.apply(&HostId::new("alpha").unwrap(), [FactChange::put(Fact::Container(container))]);
    }

    /// The texts of the edits that a round notices.
    fn round(&mut self) -> Vec<String> {
        let graph = self.writer.cluster().host(&HostId::new("alpha").unwrap()).unwrap().graph.clone();
        let detail = |signal| if let Signal::Changed { detail, .. } = signal { Some(detail.to_string()) } else { None };
        self.files.edits(&graph, Timestamp(0)).0.into_iter().filter_map(detail).collect()
    }
}

#[test]
fn a_mount_that_is_swapped_for_a_link_shows_nothing_of_the_host() {
    for target in ["/private", "../private", "/missing"] {
        let mut host = Host::new();
        for path in ["/app/conf/own.conf", "/private/secret.conf", "/roots/web/etc/app/own.conf"] {
            host.edit(path);
        }
        host.mount("web", Some(7), "/app/conf");
        host.round();
        fs::rename(host.path("/app/conf"), host.path("/app/old")).unwrap();
        symlink(target, host.path("/app/conf")).unwrap();
        assert_eq!(host.round(), [""; 0], "{target}");
        host.edit("/private/secret.conf");
        assert_eq!(host.round(), [""; 0], "{target}");
    }
}

#[test]
fn a_link_in_the_path_of_a_mount_counts_once_the_container_has_its_target() {
    let mut host = Host::new();
    host.edit("/roots/web/etc/app/app.conf");
    symlink("/roots/web/etc/app", host.path("/current")).unwrap();
    host.mount("web", Some(7), "/current");
    host.round();
    host.mount("web", None, "/current");
    host.edit("/roots/web/etc/app/app.conf");
    assert_eq!(host.round(), ["/etc/app/app.conf was edited"], "also after the container has crashed");
}

#[test]
fn a_command_cannot_name_a_directory_as_its_configuration_file() {
    let mut host = Host::new();
    host.edit("/private/secret.conf");
    symlink("/private", host.path("/own.conf")).unwrap();
    let unit = Container::new(ContainerId::new("unit-app").unwrap());
    host.run(Container { name: "app".to_owned(), is_application: true, command: "app /own.conf".to_owned(), ..unit });
    host.round();
    host.edit("/private/secret.conf");
    assert_eq!(host.round(), [""; 0]);
}

#[test]
fn a_mount_with_slow_links_or_a_hung_share_is_reported_and_the_others_go_on() {
    let cases = [("/slow", "its links take too many steps"), ("/hung", "its file system does not respond")];
    for (source, reason) in cases {
        let mut host = Host::new();
        host.files.list = |place| {
            while place.on_host.starts_with("/hung") {
                std::thread::park();
            }
            listing::list(place)
        };
        host.edit("/slow/0/d/file");
        symlink(format!("{}link", "d/../".repeat(600)), host.path("/slow/0/link")).unwrap();
        host.edit("/srv/app.conf");
        let mount = |number| Mount { source: format!("{source}/{number}"), ..mounting("/data", true).mounts.remove(0) };
        let hostile = Container::new(ContainerId::new("hostile").unwrap());
        host.run(Container { name: "hostile".to_owned(), mounts: (0..40).map(mount).collect(), ..hostile });
        host.mount("web", None, "/srv");
        host.round();
        host.edit("/srv/app.conf");
        assert_eq!(host.round(), ["/etc/app/app.conf was edited"]);
        let problem = host.files.problem(Timestamp(0)).unwrap();
        assert!(problem.contains("hostile") && problem.ends_with(reason), "{problem}");
    }
}
