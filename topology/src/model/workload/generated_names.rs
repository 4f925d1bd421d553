//! Recognises the names, and the parts of names, that a program has generated. They change when a container is replaced.

/// The first words of the names that Docker and podman give to containers, such as `eager_turing`.
const ADJECTIVES: &str = "admiring adoring affectionate agitated amazing angry awesome beautiful blissful bold boring brave \
    busy charming clever compassionate competent condescending confident cool cranky crazy dazzling determined distracted \
    dreamy eager ecstatic elastic elated elegant eloquent epic exciting fervent festive flamboyant focused friendly frosty \
    funny gallant gifted goofy gracious great happy hardcore heuristic hopeful hungry infallible inspiring intelligent \
    interesting jolly jovial keen kind laughing loving lucid magical modest musing mystifying naughty nervous nice nifty \
    nostalgic objective optimistic peaceful pedantic pensive practical priceless quirky quizzical recursing relaxed reverent \
    romantic sad serene sharp silly sleepy stoic strange stupefied suspicious sweet tender thirsty trusting unruffled upbeat \
    vibrant vigilant vigorous wizardly wonderful xenodochial youthful zealous zen";

/// Number of hexadecimal digits from which a word is an id. A short container id and the last part of a UUID have this length.
const ID_DIGITS_MIN: usize = 12;

/// Length of the random suffix of a pod's name.
const POD_SUFFIX_BYTES: usize = 5;

/// Kubernetes cuts a generated name before its suffix, so that it has at most this length.
const POD_NAME_BYTES_MAX: usize = 63;

/// Whether a runtime has chosen the name of a container, or the name contains an id.
pub(super) fn is_generated(name: &str) -> bool {
    let is_id = |word: &str| word.len() >= ID_DIGITS_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_of_runtime = name.split_once('_').is_some_and(|(adjective, surname)| {
        // The runtime appends a digit if the name is taken.
        let surname = surname.strip_suffix(|last: char| last.is_ascii_digit()).unwrap_or(surname);
        surname.bytes().all(|byte| byte.is_ascii_lowercase()) && ADJECTIVES.split(' ').any(|known| known == adjective)
    });
    is_of_runtime || name.split(['-', '_', '.']).any(is_id)
}

/// The name of a pod without the parts that its controllers have appended.
///
/// | controller | name of the pod |
/// | --- | --- |
/// | `Deployment` | `web-7d4b9c8f6d-x2x5k` |
/// | `DaemonSet`, `Job` | `web-x2x5k` |
/// | `CronJob` | `web-29012345-x2x5k` |
/// | `CronJob` with indexed Jobs | `web-29012345-0-x2x5k` |
/// | `StatefulSet` | `web-0` |
#[must_use]
pub fn workload(pod: &str) -> &str {
    let cut = pod.split_at_checked(POD_NAME_BYTES_MAX - POD_SUFFIX_BYTES);
    if let Some((owner, _)) = cut.filter(|(_, suffix)| is_pod_suffix(suffix)) {
        return without_last(owner.trim_end_matches('-'), |word| is_random(word) || is_number(word));
    }
    match pod.rsplit_once('-') {
        Some((job, suffix))
            if is_pod_suffix(suffix)
                && let Some(name) = cron_job_of(job) =>
        {
            name
        }
        Some((owner, suffix)) if is_pod_suffix(suffix) => {
            without_last(owner, |word| (6..=10).contains(&word.len()) && (is_random(word) || is_number(word)))
        }
        _ => without_last(pod, is_number),
    }
}

/// The name of a pod without the parts that change when it is replaced. It keeps an ordinal, because a Service can select `db-0` alone.
#[must_use]
pub fn stable_pod_name(pod: &str) -> &str {
    let has_ordinal = pod.rsplit_once('-').is_some_and(|(_, word)| word.len() < POD_SUFFIX_BYTES && is_number(word));
    if has_ordinal { pod } else { workload(pod) }
}

/// Whether a `CronJob` has created the pod.
#[must_use]
pub fn is_scheduled_run(pod: &str) -> bool {
    pod.rsplit_once('-').is_some_and(|(job, suffix)| is_pod_suffix(suffix) && cron_job_of(job).is_some())
}

/// The `CronJob` that has created a Job. It appends the planned time in minutes since 1970, which the index of a pod can follow.
#[must_use]
pub fn cron_job_of(job: &str) -> Option<&str> {
    let (name, time) = without_last(job, |word| word.len() < POD_SUFFIX_BYTES && is_number(word)).rsplit_once('-')?;
    (time.len() == 8 && time.starts_with(['2', '3']) && is_number(time)).then_some(name)
}

/// Removes the last word of a name, if `is_appended` accepts this word.
fn without_last(name: &str, is_appended: impl Fn(&str) -> bool) -> &str {
    name.rsplit_once('-').filter(|(_, word)| is_appended(word)).map_or(name, |(rest, _)| rest)
}

fn is_pod_suffix(word: &str) -> bool {
    word.len() == POD_SUFFIX_BYTES && is_random(word)
}

/// Kubernetes writes hashes and random suffixes without vowels, and without the digits that look like vowels.
fn is_random(word: &str) -> bool {
    word.bytes().all(|byte| b"bcdfghjklmnpqrstvwxz2456789".contains(&byte))
}

fn is_number(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_digit())
}
