// Prints the licences and copyright notices of the code in the static program. Those of the page are in its `licenses.txt`.
//   node scripts/notices.mjs TARGET_TRIPLE
import { execFileSync } from "node:child_process";
import { readFileSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";

const triple = process.argv[2];
const cargo = (...words) => execFileSync("cargo", [...words, "--locked", "--quiet"], { encoding: "utf8", maxBuffer: 1 << 28 });

const linked = cargo("tree", "--package=scope", `--target=${triple}`, "--edges=normal,no-proc-macro", "--prefix=none");
const names = new Set(linked.split("\n").map((line) => line.replace(/ \(.*/, "")));
const { packages } = JSON.parse(cargo("metadata", "--format-version=1", `--filter-platform=${triple}`));

/** The users of each text. Many crates have the same one. */
const texts = new Map();
const add = (user, text) => texts.set(text.trim(), [...(texts.get(text.trim()) ?? []), user]);

add("scope", readFileSync("LICENSE", "utf8"));
console.log(`scope has the licence Apache-2.0. It contains the following libraries.

GNU C Library: LGPL-2.1-or-later, https://www.gnu.org/software/libc/
  It is linked statically. To link scope with another version, build scope from its source with \`make dist\`.
Standard library of Rust: MIT OR Apache-2.0, The Rust Project Developers`);
for (const file of ["/usr/share/doc/libc6/copyright", "/usr/share/common-licenses/LGPL-2.1"]) {
  add("GNU C Library", readFileSync(file, "utf8"));
}
for (const { name, version, source, license, authors, repository, manifest_path } of packages) {
  if (!source || !names.has(`${name} v${version}`)) continue;
  // Some crates have no licence file, so this line names their authors.
  console.log(`${name} ${version}: ${[license, ...authors, repository].filter(Boolean).join(", ")}`);
  const directory = dirname(manifest_path);
  const files = readdirSync(directory, { withFileTypes: true }).filter((file) => file.isFile());
  for (const file of files.map((file) => file.name).sort()) {
    if (/^(licen[cs]e|copying|copyright|notice)/i.test(file)) add(name, readFileSync(join(directory, file), "utf8"));
  }
}
for (const [text, users] of texts) console.log(`\n${"=".repeat(80)}\nFor ${users.join(", ")}:\n\n${text}`);
