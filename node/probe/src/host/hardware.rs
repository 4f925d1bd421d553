//! The network cards and the temperature sensors of the machine, from `/sys/class`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use topology::model::fact::InterfaceAddress;

/// Maximum number of chips.
const CHIPS_MAX: usize = 16;

/// In degrees Celsius. A sensor that is not connected reports values such as 0, 127 or -128.
const PLAUSIBLE: std::ops::Range<u8> = 1..126;

/// These sensors are often stuck at a plausible high value: the spare inputs of Nuvoton's chips, and those of an NVMe drive beside its
/// `Composite`.
const UNTRUSTED_LABELS: [&str; 2] = ["AUXTIN", "Sensor "];

/// The interfaces whose traffic leaves the machine. Bridges, bonds and tunnels would count it twice. A system container has no
/// devices, so its interfaces with addresses stand in for them.
pub(super) fn network_cards(class: &Path, networks: &[InterfaceAddress]) -> Vec<String> {
    // On Azure, the synthetic card is the master of a virtual function, and includes its traffic.
    let is_card = |interface: &PathBuf| interface.join("device").exists() && !interface.join("master/device").exists();
    let devices = Vec::from_iter(entries(&class.join("net")).filter(is_card).map(|it| name_of(&it)));
    let outer = networks.iter().filter(|network| network.local_bridge().is_none() && !network.is_on_loopback());
    if devices.is_empty() { outer.map(|network| network.interface.clone()).collect() } else { devices }
}

/// The hottest sensor of each chip (Documentation/hwmon/sysfs-interface.rst). The numbers of chips change at a boot, so chips with
/// equal names count as one.
pub(super) fn temperatures(class: &Path) -> Vec<(String, u8)> {
    let mut chips = BTreeMap::new();
    for chip in entries(&class.join("hwmon")) {
        let name = text_of(&chip.join("name"));
        // A reading would keep a hard disk spinning, or wake a graphics card.
        if name == "drivetemp" || text_of(&chip.join("device/power/runtime_status")) == "suspended" {
            continue;
        }
        let sensors = entries(&chip).filter(|file| is_trusted_sensor(file));
        let readings = sensors.filter_map(|file| u8::try_from(text_of(&file).parse::<u32>().ok()? / 1000).ok());
        let hottest = readings.filter(|degrees| PLAUSIBLE.contains(degrees)).chain(chips.remove(&name)).max();
        chips.extend(hottest.map(|degrees| (name, degrees)));
    }
    chips.into_iter().take(CHIPS_MAX).collect()
}

fn is_trusted_sensor(file: &Path) -> bool {
    let name = name_of(file);
    let Some(sensor) = name.strip_suffix("_input").filter(|sensor| sensor.starts_with("temp")) else { return false };
    let label = text_of(&file.with_file_name(format!("{sensor}_label")));
    !UNTRUSTED_LABELS.iter().any(|start| label.starts_with(start))
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Empty if the file cannot be read.
fn text_of(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn class(files: &[(&str, &str)]) -> tempfile::TempDir {
        let class = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = class.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, format!("{text}\n")).unwrap();
        }
        class
    }

    #[test]
    fn each_awake_chip_has_its_hottest_plausible_sensor() {
        let class = class(&[
            ("hwmon/hwmon0/name", "coretemp"),
            ("hwmon/hwmon0/temp1_input", "41000"),
            ("hwmon/hwmon0/temp2_input", "55500"),
            ("hwmon/hwmon0/temp2_crit", "100000"),
            ("hwmon/hwmon0/temp3_input", "127000"),
            ("hwmon/hwmon0/temp4_input", "90000"),
            ("hwmon/hwmon0/temp4_label", "AUXTIN1"),
            ("hwmon/hwmon1/name", "drivetemp"),
            ("hwmon/hwmon1/temp1_input", "30000"),
            ("hwmon/hwmon2/name", "amdgpu"),
            ("hwmon/hwmon2/temp1_input", "30000"),
            ("hwmon/hwmon2/device/power/runtime_status", "suspended"),
        ]);
        assert_eq!(temperatures(class.path()), [("coretemp".to_owned(), 55)]);
    }

    #[test]
    fn traffic_counts_at_the_devices_if_there_are_any() {
        let networks = [InterfaceAddress::new("bond0", [10, 0, 0, 1].into(), 24)];
        assert_eq!(network_cards(class(&[("net/eno1/device", ""), ("net/bond0/mtu", "")]).path(), &networks), ["eno1"]);
        assert_eq!(network_cards(class(&[("net/bond0/mtu", "")]).path(), &networks), ["bond0"]);
        let azure = class(&[("net/eth0/device", ""), ("net/enP1s1/device", ""), ("net/enP1s1/master/device", "")]);
        assert_eq!(network_cards(azure.path(), &networks), ["eth0"]);
    }
}
