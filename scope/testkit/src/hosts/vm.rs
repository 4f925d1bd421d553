//! A virtual machine with a kernel of Debian. QEMU emulates it in software, so it needs no KVM. It has no network card: the test sends
//! shell commands over a serial port (`vm-agent.sh`). `scripts/vm-image.sh` downloads what it boots.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Instant;

use serde_json::Value;
use tempfile::TempDir;

use crate::command::succeed;
use crate::logs::{self, Log};
use crate::peers::api::{View, edge_path};
use crate::peers::peer::binary;
use crate::runtimes::image;
use crate::wait::{WAIT_MAX, ensure, wait_for};

/// The agent prints this after a boot and after each command, followed by the exit status.
const END_OF_OUTPUT: &str = "@@status ";

/// The program and the hardware of a machine with two serial ports. Newer CPU models have instructions that are slow to emulate.
const X86_64: &str = "qemu-system-x86_64 -cpu Nehalem -serial chardev:console -serial chardev:agent";
const ARM64: &str =
    "qemu-system-aarch64 -machine virt -cpu cortex-a72 -device pci-serial-2x,chardev1=console,chardev2=agent";

/// A running machine. Dropping it discards all changes of its disk.
pub struct Vm {
    qemu: Child,
    lines: Receiver<String>,
    /// The time of each command, to find out why a test is slow.
    commands: Log,
    _console: Log,
    _files: TempDir,
}

impl Vm {
    /// Boots only the kernel of a suite, with busybox, `traffic` and the `scope` of this build.
    pub fn with_kernel(suite: &str) -> Self {
        let files = tempfile::tempdir().expect("a directory");
        let root = files.path().join("root");
        add_test_files(&root, &[]);
        image::fill(&root);
        image::add_program(&root, Path::new(binary()));
        Self::boot_root(X86_64, &downloaded(&format!("{suite}.vmlinuz")), files)
    }

    /// Like [`Vm::with_kernel`], with the programs that `scripts/build-arm64.sh` has built.
    pub fn with_arm64_kernel(suite: &str) -> Self {
        let files = tempfile::tempdir().expect("a directory");
        let root = files.path().join("root");
        let system = downloaded(&format!("{suite}-arm64"));
        add_test_files(&root, &[]);
        image::fill(&root);
        let built = |name: &str| logs::built_by("make test-arm64", &format!("arm64/bin/{name}"));
        let busybox = system.join("busybox");
        succeed(Command::new("cp").args([&busybox, &built("scope"), &built(image::TRAFFIC), &root.join("bin")]));
        succeed(Command::new("cp").args([&busybox, &root.join("test")]));
        Self::boot_root(ARM64, &system.join("vmlinuz"), files)
    }

    /// Boots a kernel with the directory `root` of `files` as its file system.
    fn boot_root(machine: &str, kernel: &Path, files: TempDir) -> Self {
        let root = files.path().join("root");
        succeed(Command::new("sh").args(["-c", "find . | busybox cpio -o -H newc >../initrd"]).current_dir(root));
        let vm = Self::boot(qemu(machine, kernel, Path::new("initrd"), "rdinit=/bin/sh -- /test/agent"), files);
        vm.run(
            "mount -t sysfs sysfs /sys && mount -t cgroup2 cgroup2 /sys/fs/cgroup && hostname vm && ip link set lo up",
        );
        vm
    }

    /// Boots a whole system with systemd, AppArmor and Docker. `/test` has copies of `copied`, and `/test/image` the files of
    /// [`image::IMAGE`].
    pub fn with_system(suite: &str, copied: &[&Path]) -> Self {
        let files = tempfile::tempdir().expect("a directory");
        add_test_files(files.path(), copied);
        image::fill(&files.path().join("test/image"));
        succeed(Command::new("tar").args(["--create", "--file", "files.tar", "test"]).current_dir(&files));
        let system = downloaded(suite);
        let mut qemu = qemu(X86_64, &system.join("vmlinuz"), &system.join("initrd"), "root=/dev/vda rw");
        for disk in [system.join("disk"), "files.tar".into()] {
            qemu.arg("-drive").arg(format!("file={},format=raw,if=virtio,snapshot=on", disk.display()));
        }
        Self::boot(qemu, files)
    }

    fn boot(mut qemu: Command, files: TempDir) -> Self {
        let console = Log::create("console");
        qemu.args(["-chardev", "file,id=console,path=/dev/stderr,append=on", "-chardev", "stdio,id=agent"]);
        qemu.current_dir(&files).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(console.writer());
        let mut qemu = qemu.spawn().expect("`make setup` installs QEMU");
        let output = BufReader::new(qemu.stdout.take().expect("stdout is a pipe"));
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let vm = Self { qemu, lines, commands: Log::create("commands"), _console: console, _files: files };
        vm.read_output("the boot").expect("the agent runs");
        logs::note(&vm.run("uname -sr"));
        vm
    }

    /// Runs one line of shell commands as root. Returns its output and errors, as `Err` unless the exit status is 0.
    pub fn try_run(&self, command: &str) -> Result<String, String> {
        writeln!(self.qemu.stdin.as_ref().expect("stdin is a pipe"), "{command}").expect("QEMU runs");
        self.read_output(command)
    }

    /// Like [`Vm::try_run`], but panics if the command fails.
    #[track_caller]
    pub fn run(&self, command: &str) -> String {
        self.try_run(command).unwrap_or_else(|output| panic!("{command}: {output}"))
    }

    fn read_output(&self, command: &str) -> Result<String, String> {
        let start = Instant::now();
        let mut output = String::new();
        let result = loop {
            let line = self.lines.recv_timeout(WAIT_MAX).unwrap_or_else(|error| panic!("{command}: {error}: {output}"));
            match line.strip_prefix(END_OF_OUTPUT) {
                Some("0") => break Ok(output.trim().to_owned()),
                Some(_) => break Err(output),
                None => output.extend([&line, "\n"]),
            }
        };
        writeln!(self.commands.writer(), "{:6.1} s  {command}", start.elapsed().as_secs_f64())
            .expect("the disk has room");
        result
    }

    /// Shuts the system down in order, and waits until it has booted again.
    pub fn reboot(&self) {
        let boot_id = || self.run("cat /proc/sys/kernel/random/boot_id");
        let before = boot_id();
        // The agent ends before this command does. So the status comes from the agent of the next boot.
        self.run("trap '' TERM; systemctl reboot && kill -KILL $PPID");
        assert_ne!(boot_id(), before);
    }

    /// Reads a route of the peer on this machine.
    pub fn json(&self, path: &str) -> Result<Value, String> {
        // This ends before the wait for the guest does, so that a failure shows which of them hangs.
        let seconds = WAIT_MAX.as_secs() / 2;
        let wget = format!("/test/busybox timeout {seconds} /test/busybox wget -qO- 'http://127.0.0.1:4040{path}'");
        let body = self.try_run(&format!("{wget} || ! echo \"exit status $?\""));
        let is_ended_by_timeout = body.as_ref().is_err_and(|error| error.contains("exit status 143"));
        assert!(!is_ended_by_timeout, "the peer does not respond to {path}");
        let body = body?;
        serde_json::from_str(&body).map_err(|error| format!("{path}: {error}: {body}"))
    }

    pub fn view(&self, topology: &str) -> Result<View, String> {
        View::parse(&self.json(&format!("/api/topology/{topology}"))?)
    }

    /// Waits until the sources with these names work.
    #[track_caller]
    pub fn wait_sources(&self, names: &[&str]) {
        wait_for(&format!("the sources {names:?}"), || {
            let sources = self.sources()?;
            let works = |name: &&str| sources.iter().any(|source| source["name"] == *name && source["state"] == "ok");
            ensure(names.iter().all(works), || format!("{sources:?}"))
        });
    }

    /// Waits until an edge of a topology has counted requests, and has their latency.
    #[track_caller]
    pub fn wait_requests(&self, topology: &str) {
        wait_for("the requests", || {
            let edges = self.json(&format!("/api/topology/{topology}/edges"))?;
            let mut all = edges["edges"].as_array().into_iter().flatten().map(|edge| &edge["requests"]);
            ensure(all.any(|requests| requests["total"].as_u64() >= Some(3) && requests["p95Micros"].is_u64()), || {
                edges.to_string()
            })
        });
    }

    fn sources(&self) -> Result<Vec<Value>, String> {
        let probes = self.json("/api/probes")?;
        probes[0]["sources"].as_array().cloned().ok_or_else(|| format!("no sources in {probes}"))
    }

    /// Runs a command that makes `made` connections, and waits until their edge has counted them. The kernel skips a run of the eBPF
    /// program that interrupts another one, which happens often under emulation. So some may be missing if the source reports the loss.
    /// One connection must stay open. Otherwise the edge can disappear before a slow machine has served it.
    #[track_caller]
    pub fn check_count(&self, topology: &str, (client, server): (&str, &str), made: u64, command: &str) {
        let lost_before = wait_for("the number of losses", || self.lost_events());
        self.run(command);
        wait_for(&format!("{made} connections"), || {
            let opened = self.traced_edge(topology, client, server)?["opened"].as_u64().ok_or("no count")?;
            let lost = self.lost_events()? - lost_before;
            let both = format!("{opened} of {made} connections are counted, and {lost} events are lost");
            ensure((made.saturating_sub(lost)..=made).contains(&opened), || both.clone())?;
            logs::note(&both);
            Ok(())
        });
    }

    fn lost_events(&self) -> Result<u64, String> {
        let ebpf = self.sources()?.into_iter().find(|source| source["name"] == "ebpf");
        ebpf.and_then(|source| source["lost"].as_u64()).ok_or_else(|| "no number of losses".to_owned())
    }

    /// The edge between the nodes with these labels, if eBPF has reported it.
    fn traced_edge(&self, topology: &str, client: &str, server: &str) -> Result<Value, String> {
        let view = self.view(topology)?;
        let id = |label| view.find(label).map(|node| node["id"].as_str().unwrap_or_default());
        let edge = self.json(&edge_path(topology, id(client)?, id(server)?))?;
        let is_traced = edge["seenBy"].as_array().is_some_and(|sources| sources.contains(&"eBPF".into()));
        ensure(is_traced, || edge.to_string()).map(|()| edge)
    }
}

impl Drop for Vm {
    fn drop(&mut self) {
        // Fails only if QEMU has already ended.
        let _ = self.qemu.kill();
        let _ = self.qemu.wait();
    }
}

fn qemu(machine: &str, kernel: &Path, initrd: &Path, parameters: &str) -> Command {
    let (program, hardware) = machine.split_once(' ').expect("a program with arguments");
    let mut qemu = Command::new(program);
    qemu.args(hardware.split(' '));
    // With two CPUs, guests of QEMU 7.2 have hung without a message, for example while the kernel patched a static key.
    qemu.args("-accel tcg -smp 1 -m 2G -nodefaults -nic none -display none".split(' '));
    qemu.arg("-kernel").arg(kernel).arg("-initrd").arg(initrd);
    // On a busy machine, the kernel's check of the timer can fail and stop the boot.
    qemu.arg("-append")
        .arg(format!("console=ttyS0 quiet no_timer_check mitigations=off cryptomgr.notests {parameters}"));
    qemu
}

fn add_test_files(root: &Path, copied: &[&Path]) {
    let directory = root.join("test");
    fs::create_dir_all(&directory).expect("a new directory is writable");
    fs::write(directory.join("agent"), include_str!("../../scripts/vm-agent.sh")).expect("a new directory is writable");
    succeed(Command::new("cp").arg("--recursive").arg(image::busybox()).args(copied).arg(directory));
}

fn downloaded(name: &str) -> PathBuf {
    logs::built_by("make test-vm", &format!("vm/{name}"))
}
