// Finds out what each rule and each constant of the diagnosis earns. Run it with `make ablate [NAME=TEXT]`.
//
// It turns off each rule, and halves and doubles each constant whose file or name contains TEXT. It prints the recordings whose verdicts
// change. If there are none, it prints the number of tests that fail. Limits of sizes are left out.
//
// The product has no switches for this. A copy of the source gets them, so one build is enough.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";

const COPY = resolve("target/ablation");
const SOURCE = "topology/diagnosis/src/";
const CONSTANT = /^(pub\(\w+\) )?const (\w+): (Duration|f64|u64|u32) = (.*);$/gm;
const RULES = /^const RULES: .*; \d+\] =\s*\[([^\]]*)\]/m;

/** `ABLATE` has a name and a factor. The factor of a rule is 0. */
const SWITCH = `
fn factor(name: &str) -> f64 {
    static CHOICE: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| std::env::var("ABLATE").unwrap_or_default());
    CHOICE.split_once(' ').filter(|(chosen, _)| *chosen == name).map_or(1.0, |(_, factor)| factor.parse().unwrap())
}`;

const run = (program, ...words) => execFileSync(program, words, { encoding: "utf8", maxBuffer: 1 << 28, stdio: [0, "pipe", 2] });
const files = run("git", "ls-files", "--cached", "--others", "--exclude-standard").split("\n").filter(existsSync);
const sources = new Map(files.filter((file) => file.startsWith(SOURCE)).map((file) => [file, readFileSync(file, "utf8")]));
const experiments = [];

/** Replaces the uses of a constant, except in imports and in other constants. */
function replaceUses(file, name, expression) {
  const uses = new RegExp(`^ *(?:pub\\S* )?(?:use|const) [^;]*;|(?<![\\w:{\`])${name}\\b`, "gm");
  sources.set(file, sources.get(file).replace(uses, (text) => (text === name ? expression : text)));
}

for (const [file, text] of new Map(sources)) {
  const idOf = (name) => `${file.slice(SOURCE.length)}:${name}`;
  for (const [, isShared, name, type] of text.matchAll(CONSTANT)) {
    // The recordings have the interval of the detector.
    if (name === "INTERVAL") continue;
    const factor = `crate::factor("${idOf(name)}")`;
    const scaled = type === "Duration" ? `${name}.mul_f64(${factor})` : `((${name} as f64 * ${factor}) as ${type})`;
    const others = [...sources.keys()].filter((other) => isShared && !sources.get(other).includes(`const ${name}:`));
    for (const user of [file, ...others]) replaceUses(user, name, scaled);
    experiments.push(`${idOf(name)} 0.5`, `${idOf(name)} 2`);
  }
  for (const rule of text.match(RULES)?.[1].match(/[\w:]+/g) ?? []) {
    const switched = `|it| if crate::factor("${idOf(rule)}") == 0.0 { Default::default() } else { ${rule}(it) }`;
    sources.set(file, sources.get(file).replace(RULES, (list) => list.replace(rule, switched)));
    experiments.push(`${idOf(rule)} 0`);
  }
}
sources.set(`${SOURCE}lib.rs`, sources.get(`${SOURCE}lib.rs`) + SWITCH);

for (const file of files.filter((file) => !file.startsWith("benches/incidents/labs/") || /\.(zst|toml)$/.test(file))) {
  const content = Buffer.from(sources.get(file) ?? readFileSync(file));
  const copy = `${COPY}/${file}`;
  mkdirSync(dirname(copy), { recursive: true });
  if (!existsSync(copy) || !content.equals(readFileSync(copy))) writeFileSync(copy, content);
}
process.chdir(COPY);
Object.assign(process.env, { CARGO_PROFILE_DEV_OPT_LEVEL: "2", CARGO_PROFILE_DEV_DEBUG_ASSERTIONS: "false", RUST_BACKTRACE: "0" });
const messages = run("cargo", "build", "-p=incidents", "-p=diagnosis", "--bins", "--test=it", "--message-format=json").trim().split("\n");
const program = (name) => messages.map((line) => JSON.parse(line)).find((it) => it.executable && it.target.name === name).executable;
const output = (ABLATE, name, ...words) => spawnSync(program(name), words, { env: { ...process.env, ABLATE }, encoding: "utf8" }).stdout;

const usual = new Set(output("", "incidents", "verdicts").split("\n"));
for (const experiment of experiments.filter((name) => name.includes(process.argv[2] ?? ""))) {
  const verdicts = (output(experiment, "incidents", "verdicts") || "the replay panics").split("\n");
  const changed = verdicts.filter((line) => !usual.has(line));
  const detail = changed.slice(0, 3).join(", ") || `tests: ${output(experiment, "it").match(/\d+ failed;/)?.[0].slice(0, -1)}`;
  console.log(`${experiment.replace(/ 0$/, " off").padEnd(62)} ${String(changed.length).padStart(3)}  ${detail}`);
}
