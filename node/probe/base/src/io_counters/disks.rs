//! The disk IO of a cgroup, from its counters for each block device.
//!
//! Devices can be stacked: LVM on dm-crypt on a disk. The kernel counts a request on each layer that it passes. But some layers pass
//! requests on in the name of the root cgroup. So neither the sum of all devices is right, nor the sum of the lowest ones. This
//! module adds the devices of each layer, and takes the layer with the most bytes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use procfs::DiskStat;

use super::IoCounters;

/// Number of layers that are distinguished. Higher devices count as part of the last one.
const LAYERS: usize = 6;

/// Maximum number of devices whose layer is remembered. If there are more, all layers are read again.
const DEVICES_MAX: usize = 4096;

/// The major number of loop devices. Their requests go to a file on another device.
const LOOP_MAJOR: u64 = 7;

/// The major and minor number of a block device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlockDevice(pub u64, pub u64);

impl BlockDevice {
    fn parse(text: &str) -> Option<Self> {
        let (major, minor) = text.split_once(':')?;
        Some(Self(major.parse().ok()?, minor.parse().ok()?))
    }
}

/// Parses `io.stat` of cgroup version 2, with lines such as `8:0 rbytes=1 wbytes=2 rios=3`. A missing key counts as 0.
pub fn parse_io_stat(text: &str) -> impl Iterator<Item = (BlockDevice, IoCounters)> {
    text.lines().filter_map(|line| {
        let words = || line.split(' ');
        // Some kernels write no line break after a device without counters. So the counters belong to the last device of a line.
        let device = words().filter_map(BlockDevice::parse).next_back()?;
        let value = |key| words().find_map(|word| word.strip_prefix(key)?.parse().ok()).unwrap_or(0);
        Some((device, IoCounters { input: value("rbytes="), output: value("wbytes=") }))
    })
}

/// Parses `blkio.throttle.io_service_bytes` of cgroup version 1, with lines such as `8:0 Read 1`.
pub fn parse_blkio(text: &str) -> impl Iterator<Item = (BlockDevice, IoCounters)> {
    text.lines().filter_map(|line| {
        let mut words = line.split(' ');
        let device = BlockDevice::parse(words.next()?)?;
        Some((device, IoCounters::of_operation(words.next()?, words.next()?.parse().ok()?)?))
    })
}

/// Parses `/proc/diskstats` (Documentation/admin-guide/iostats.rst in Linux). Leaves out partitions, whose disks count the same
/// requests, and devices in memory.
pub fn parse_diskstats(text: &str) -> impl Iterator<Item = (BlockDevice, IoCounters)> {
    const SECTOR_BYTES: u64 = 512;
    // Partitions follow their disk.
    let mut disk = String::new();
    text.lines().filter_map(move |line| {
        let stat = DiskStat::from_line(line).ok()?;
        if is_partition(&stat.name, &disk) || stat.name.trim_start_matches('z').starts_with("ram") {
            return None;
        }
        disk = stat.name;
        let [input, output] =
            [stat.sectors_read, stat.sectors_written].map(|sectors| sectors.saturating_mul(SECTOR_BYTES));
        Some((BlockDevice(stat.major.try_into().ok()?, stat.minor.try_into().ok()?), IoCounters { input, output }))
    })
}

/// `sda1` is a partition of `sda`, and `nvme0n1p1` one of `nvme0n1`.
fn is_partition(name: &str, disk: &str) -> bool {
    let separator = if disk.ends_with(|last: char| last.is_ascii_digit()) { "p" } else { "" };
    let number = name.strip_prefix(disk).and_then(|rest| rest.strip_prefix(separator));
    number.is_some_and(|number| number.parse::<u32>().is_ok())
}

impl IoCounters {
    /// The bytes of one kind of request. `None` for kinds such as `Sync` and `Total`, which count the same bytes again.
    pub fn of_operation(operation: &str, bytes: u64) -> Option<Self> {
        match operation {
            "Read" | "read" => Some(Self { input: bytes, output: 0 }),
            "Write" | "write" => Some(Self { input: 0, output: bytes }),
            _ => None,
        }
    }
}

/// Knows how the block devices of this host are stacked.
#[derive(Debug)]
pub struct DiskLayers {
    /// The directory with a link for each device.
    devices: PathBuf,
    known: BTreeMap<BlockDevice, usize>,
}

impl Default for DiskLayers {
    fn default() -> Self {
        Self { devices: "/sys/dev/block".into(), known: BTreeMap::new() }
    }
}

impl DiskLayers {
    /// The IO of all devices, with each request counted on one layer only. `None` if there are no devices.
    pub fn total(&mut self, devices: impl Iterator<Item = (BlockDevice, IoCounters)>) -> Option<IoCounters> {
        let mut layers = [None; LAYERS];
        for (device, counters) in devices {
            let sum: &mut Option<IoCounters> = &mut layers[self.layer(device)];
            *sum = Some(sum.unwrap_or_default() + counters);
        }
        let most =
            |a: IoCounters, b: IoCounters| IoCounters { input: a.input.max(b.input), output: a.output.max(b.output) };
        layers.into_iter().flatten().reduce(most)
    }

    /// Forgets all layers, because a new device can get the number of a removed one.
    pub fn forget(&mut self) {
        self.known.clear();
    }

    fn layer(&mut self, device: BlockDevice) -> usize {
        if self.known.len() > DEVICES_MAX {
            self.forget();
        }
        *self.known.entry(device).or_insert_with(|| match device {
            BlockDevice(LOOP_MAJOR, _) => LAYERS - 1,
            BlockDevice(major, minor) => layers_below(&self.devices.join(format!("{major}:{minor}")), LAYERS - 1),
        })
    }
}

/// Number of layers below the device with this directory in sysfs, at most `max`. It is 0 for a disk, and for an unknown device.
fn layers_below(device: &Path, max: usize) -> usize {
    let Some(rest) = max.checked_sub(1) else { return 0 };
    let whole = if device.join("partition").exists() { device.join("..") } else { device.to_owned() };
    let lower = fs::read_dir(whole.join("slaves")).into_iter().flatten().flatten();
    lower.map(|lower| 1 + layers_below(&lower.path(), rest)).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn the_statistics_of_a_host_have_only_its_whole_disks() {
        let names = ["sda", "sda1", "sdaa", "nvme0n1", "nvme0n1p2", "nvme0n10", "zram0"];
        let lines = (0..).zip(names).map(|(minor, name)| format!("   8 {minor} {name} 1 0 2 0 1 0 4 0 0 0 0\n"));
        let text: String = lines.collect();
        let want = [0, 2, 3, 5].map(|minor| (BlockDevice(8, minor), IoCounters { input: 1024, output: 2048 }));
        assert_eq!(Vec::from_iter(parse_diskstats(&text)), want);
    }

    /// Two volumes of LVM (253:1, 253:2) on dm-crypt (253:0) on a partition of the disk 8:0. The disk 8:16 is not part of the stack.
    fn stacked() -> (tempfile::TempDir, DiskLayers) {
        let sysfs = tempfile::tempdir().expect("a temporary directory");
        let path = |path: &str| sysfs.path().join(path);
        for directory in ["8:0/sda2/partition", "8:0/slaves", "8:16", "253:0/slaves", "253:1/slaves", "253:2/slaves"] {
            fs::create_dir_all(path(directory)).expect("made");
        }
        for (upper, lower) in [("253:0", "8:0/sda2"), ("253:1", "253:0"), ("253:2", "253:0")] {
            symlink(path(lower), path(upper).join("slaves/lower")).expect("linked");
        }
        let layers = DiskLayers { devices: sysfs.path().to_owned(), known: BTreeMap::new() };
        (sysfs, layers)
    }

    #[test]
    fn each_request_in_io_stat_counts_once() {
        let cases = [
            ("no IO yet", "", None),
            ("one disk", "8:0 rbytes=10 wbytes=20 rios=1 wios=2 dbytes=99 dios=1\n", Some((10, 20))),
            ("two disks", "8:16 rbytes=1 wbytes=2\n8:0 rbytes=10 wbytes=20\n", Some((11, 22))),
            (
                "a stack",
                "253:2 rbytes=4 wbytes=0\n253:1 rbytes=6 wbytes=20\n253:0 rbytes=10 wbytes=20\n8:0 rbytes=10 wbytes=20\n",
                Some((10, 20)),
            ),
            ("the disk misses the writes", "253:0 rbytes=10 wbytes=20\n8:0 rbytes=10 wbytes=0\n", Some((10, 20))),
            ("a loop device", "7:3 rbytes=8 wbytes=20\n8:0 rbytes=10 wbytes=20\n", Some((10, 20))),
            ("missing keys", "8:16 \n259:0 cost.usage=5\n8:0 wbytes=20\n", Some((0, 20))),
            ("a missing line break", "8:16 253:0 rbytes=10 wbytes=20\n8:0 rbytes=10 wbytes=20\n", Some((10, 20))),
            ("too large", "8:0 rbytes=18446744073709551615 wbytes=-1\n8:16 rbytes=5 wbytes=1e9\n", Some((u64::MAX, 0))),
            ("garbage", "rbytes=1\n:\n../..:0 rbytes=1\n", None),
        ];
        let (_sysfs, mut layers) = stacked();
        for (case, text, want) in cases {
            assert_eq!(layers.total(parse_io_stat(text)).map(|total| (total.input, total.output)), want, "{case}");
        }
    }

    #[test]
    fn each_request_in_blkio_counts_once() {
        let device =
            |name| format!("{name} Read 10\n{name} Write 20\n{name} Sync 30\n{name} Discard 7\n{name} Total 37\n");
        let text = ["253:0", "8:0", "8:16"].map(device).concat() + "Total 111\n";
        let (_sysfs, mut layers) = stacked();
        assert_eq!(layers.total(parse_blkio(&text)), Some(IoCounters { input: 20, output: 40 }));
        assert_eq!(layers.total(parse_blkio("Total 0\n")), None);
    }
}
