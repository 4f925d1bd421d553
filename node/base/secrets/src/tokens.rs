//! Recognizes secrets by their form: the documented formats of vendors, and words that look random.

use std::sync::LazyLock;

use self::Body::{Alphanumeric, Any, Hex};

/// Prefixes of the secrets and keys of this program, see `gossip::identity::secret` and `gossip_net::service`. The scanner finds them at any position in a word.
const MESH_PREFIXES: [&str; 6] =
    ["scope1-", "scope2-", "scope3-", "scope-operator2-", "scope-operator3-", "scope-service1-"];

/// Some harmless words begin with the prefix of a token. So after such a prefix, a token must have at least this number of
/// letters and digits. If a text was cut, its last token can have fewer characters. Then it stays visible, but so few
/// characters do not help an attacker.
const ALPHANUMERIC_BYTES_MIN: usize = 16;

/// Minimum number of letters and digits in a word that is masked only because it looks random.
const RANDOM_BYTES_MIN: usize = 20;

/// The form of a token after its prefix.
#[derive(Clone, Copy)]
enum Body {
    /// At least eight characters. No other words begin with this prefix.
    Any,
    /// At least [`ALPHANUMERIC_BYTES_MIN`] letters and digits. `npm_config_user_agent` is no token.
    Alphanumeric,
    /// At least 32 hexadecimal digits.
    Hex,
}

/// Prefixes of tokens, as their vendors document them.
const FORMATS: [(Body, &[&str]); 43] = [
    (Any, &["AKCp", "cmVmd"]),                                           // Artifactory
    (Any, &["AIza", "GOCSPX-", "ya29.", "1//0"]),                        // Google
    (Alphanumeric, &["AKIA", "ASIA", "ABSK"]),                           // AWS
    (Any, &["IQoJb3JpZ2lu", "FwoGZXIvYXdz", "bedrock-api-key-"]),        // AWS, session tokens
    (Any, &["ATATT3", "ATCTT3", "BBDC-"]),                               // Atlassian
    (Alphanumeric, &["ATBB"]),                                           // Bitbucket
    (Any, &["dckr_pat_", "dckr_oat_"]),                                  // Docker Hub
    (Any, &["dop_v1_", "doo_v1_", "dor_v1_"]),                           // DigitalOcean
    (Any, &["dp.pt.", "dp.st.", "dp.ct.", "dp.sa.", "dp.scim."]),        // Doppler
    (Any, &["dt0c01.", "dt0s01.", "dt0s16."]),                           // Dynatrace
    (Any, &["fm1a_", "fm1r_", "fm2_", "fo1_"]),                          // Fly.io
    (Any, &["ghp_", "gho_", "ghr_", "ghs_", "ghu_", "github_pat_"]),     // GitHub
    (Any, &["glpat-", "glptt-", "glrt-", "glrtr-", "glsoat-", "gldt-"]), // GitLab
    (Any, &["glagent-", "glcbt-", "glffct-", "glft-", "glimt-", "gloas-", "GR1348941"]),
    (Any, &["glsa_", "glc_"]),                                                     // Grafana
    (Any, &["hvb.", "hvr.", "hvs."]),                                              // Vault
    (Any, &["HRKU-"]),                                                             // Heroku
    (Any, &["lin_api_", "lin_oauth_"]),                                            // Linear
    (Any, &["NRAK-", "NRII-"]),                                                    // New Relic
    (Any, &["pscale_tkn_", "pscale_oauth_", "pscale_pw_"]),                        // PlanetScale
    (Any, &["PMAK-"]),                                                             // Postman
    (Any, &["pypi-AgE", "rubygems_", "CLOJARS_"]),                                 // package registries
    (Alphanumeric, &["npm_", "cio", "oy2"]),                                       // npm, crates.io, NuGet
    (Any, &["shpat_", "shpca_", "shppa_", "shpss_"]),                              // Shopify
    (Any, &["xoxa-", "xoxb-", "xoxe", "xoxo-", "xoxp-", "xoxr-", "xoxs-"]),        // Slack
    (Any, &["xapp-"]),                                                             // Slack, apps
    (Any, &["sk_live_", "sk_test_", "rk_live_", "rk_test_", "whsec_"]),            // Stripe
    (Any, &["sq0atp-", "sq0csp-"]),                                                // Square
    (Any, &["sk-ant-", "sk-proj-", "sk-svcacct-", "sk-admin-", "sk-or-v1-"]),      // Anthropic, OpenAI, OpenRouter
    (Alphanumeric, &["sk-", "hf_", "gsk_", "r8_", "xai-", "pplx-"]),               // other language models
    (Any, &["nvapi-", "figd_", "sntrys_", "sntryu_", "sb_secret_"]),               // NVIDIA, Figma, Sentry, Supabase
    (Alphanumeric, &["SG.", "re_", "sbp_", "sgp_", "sqa_", "sqp_", "squ_"]), // SendGrid, Resend, Sourcegraph, SonarQube
    (Any, &["xkeysib-", "xsmtpsib-", "mlsn.", "tskey-", "AVNS_"]),           // Brevo, MailerSend, Tailscale, Aiven
    (Alphanumeric, &["nfp_", "rnd_", "ntn_", "secret_", "pnu_", "rdme_", "tfp_"]), // Netlify, Render, Notion and others
    (Alphanumeric, &["LTAI", "SCW", "EZAK", "bkua_", "phx_", "EAAC", "EAAM"]), // Alibaba, Scaleway, EasyPost, Facebook
    (Hex, &["SK", "dapi", "key-", "pul-", "shippo_live_"]),                  // Twilio, Databricks, Mailgun, Pulumi
    (Any, &["AGE-SECRET-KEY-1", "CFPAT-", "duffel_live_", "sha256~"]),       // age, Contentful, Duffel, OpenShift
    (Any, &["v4.public."]), // PASETO, such as the tokens of this program
    (Any, &["eyJ"]),        // JSON Web Token (RFC 7519), and other JSON in base64, such as the tokens of Docker
    (Any, &["$1$", "$2a$", "$2b$", "$2y$", "$5$", "$6$", "$y$", "$apr1$", "$argon2"]), // hashes of passwords
    (Any, &["$$2a$$", "$$2b$$", "$$2y$$", "$$apr1$$"]), // hashes in a file of docker compose
    // Private keys in PEM, encoded as base64: `-----BEGIN PRIVATE KEY`, also with `RSA`, `EC`, `DSA`, `OPENSSH`, `ENCRYPTED`
    // or `PGP` before `PRIVATE`.
    (Any, &["LS0tLS1CRUdJTiBQUk", "LS0tLS1CRUdJTiBSU0", "LS0tLS1CRUdJTiBFQy", "LS0tLS1CRUdJTiBEU0"]),
    (Any, &["LS0tLS1CRUdJTiBPUE", "LS0tLS1CRUdJTiBFTk", "LS0tLS1CRUdJTiBQR1"]),
];

/// Prefixes of words that look random but are public.
const PUBLIC: [&str; 11] = [
    "12D3KooW", // peer ids of libp2p
    "Qm",
    "AAAAB3NzaC1", // public keys of SSH
    "AAAAC3NzaC1",
    "AAAAE2VjZHNh",
    "LS0tLS1CRUdJTiBDRVJU", // `-----BEGIN CERT` and `-----BEGIN PUBL`, encoded as base64
    "LS0tLS1CRUdJTiBQVUJM",
    "sha256-", // digests of subresource integrity
    "sha384-",
    "sha512-",
    "_Z", // symbols of C++ and Rust
];

/// The formats by the first byte of their prefixes, so that a word is compared with a few of them only.
static FORMATS_BY_FIRST_BYTE: LazyLock<Vec<Vec<(&str, Body)>>> = LazyLock::new(|| {
    let mut formats = vec![Vec::new(); 128];
    for (body, prefixes) in FORMATS {
        for prefix in prefixes {
            formats[usize::from(prefix.as_bytes()[0])].push((*prefix, body));
        }
    }
    formats
});

/// Start of the secret part of a word; `None` if the word is no token. The prefix stays visible, because it says what
/// the token is for.
pub(super) fn secret_in(word: &str) -> Option<usize> {
    formatted_secret_in(word).or_else(|| (word.len() >= ALPHANUMERIC_BYTES_MIN && is_random(word)).then_some(0))
}

/// Like [`secret_in`], but only for the known formats of tokens. A word that only looks random does not count.
pub(super) fn formatted_secret_in(word: &str) -> Option<usize> {
    if word.len() < ALPHANUMERIC_BYTES_MIN {
        return None;
    }
    // In a URL, a token can also be a segment of the path.
    let path = if word.starts_with("//") { word } else { "" };
    let mut starts = std::iter::once(0).chain(path.match_indices('/').map(|(slash, _)| slash + 1));
    let in_format = starts.find_map(|start| Some(start + prefix_length(&word[start..])?));
    in_format.or_else(|| mesh_secret(word))
}

/// The length of the prefix, if the word is a token in a known format.
fn prefix_length(word: &str) -> Option<usize> {
    let formats = FORMATS_BY_FIRST_BYTE.get(usize::from(*word.as_bytes().first()?))?;
    let format = formats.iter().find(|(prefix, body)| {
        word.strip_prefix(prefix).is_some_and(|rest| match body {
            Any => rest.len() >= 8,
            Alphanumeric => count(rest, u8::is_ascii_alphanumeric) >= ALPHANUMERIC_BYTES_MIN,
            Hex => count(rest, u8::is_ascii_hexdigit) >= 32,
        })
    });
    format.map(|(prefix, _)| prefix.len())
}

/// The position after the prefix of a mesh secret; `None` if the word contains no mesh secret.
fn mesh_secret(word: &str) -> Option<usize> {
    let mut starts = word.match_indices('-').map(|(dash, _)| dash + 1);
    starts.find(|start| {
        let (before, secret) = word.split_at(*start);
        MESH_PREFIXES.iter().any(|prefix| before.ends_with(prefix))
            && count(secret, u8::is_ascii_alphanumeric) >= ALPHANUMERIC_BYTES_MIN
    })
}

/// Number of bytes at the start of the text that are `wanted`.
fn count(text: &str, wanted: impl Fn(&u8) -> bool) -> usize {
    text.bytes().take_while(wanted).count()
}

/// Start of the secret path in the URL of a webhook. Everyone who knows the URL can use the webhook. `word` is the part of
/// the URL that begins at its `//` or at its port.
pub(super) fn hook_path(word: &str) -> Option<usize> {
    const BEFORE_SECRET: [&str; 7] =
        ["hook/", "hooks/", "hookb2/", ".com/services/", ".com/triggers/", ".com/workflows/", "/with/key/"];
    let is_url = word.starts_with("//") || word.starts_with(|first: char| first.is_ascii_digit());
    if !is_url || word.len() < ALPHANUMERIC_BYTES_MIN {
        return None;
    }
    let starts = BEFORE_SECRET.iter().filter_map(|before| Some(word.find(before)? + before.len()));
    let start = starts.min()?;
    let path = &word[start..];
    (path.len() >= 8 && path.contains(|c: char| c.is_ascii_digit())).then_some(start)
}

/// Whether the value consists of the words from which the key of a cryptocurrency wallet is computed (BIP 39).
pub(super) fn is_mnemonic(value: &str) -> bool {
    let is_listed = |word: &str| (3..=8).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_lowercase());
    value.len() < 256 && value.split(' ').all(is_listed) && matches!(value.split(' ').count(), 12 | 15 | 18 | 21 | 24)
}

/// How the letters and digits of a word are mixed.
#[derive(Default)]
struct Mixture {
    length: usize,
    /// Number of pairs of adjacent characters that are of different kinds. The kinds are capitals, small letters and
    /// digits.
    changes: usize,
    has: [bool; 3],
}

impl Mixture {
    fn of(word: &str) -> Self {
        let mut mixture = Self::default();
        let mut previous = None;
        for byte in word.bytes() {
            let kind = match byte {
                b'A'..=b'Z' => 0,
                b'a'..=b'z' => 1,
                b'0'..=b'9' => 2,
                _ => {
                    previous = None;
                    continue;
                }
            };
            mixture.length += 1;
            mixture.changes += usize::from(previous.is_some_and(|previous| previous != kind));
            mixture.has[kind] = true;
            previous = Some(kind);
        }
        mixture
    }
}

/// Whether a long word consists of random letters and digits. In random text, 62 % of all pairs of adjacent characters are of
/// different kinds (see [`Mixture`]). In paths and identifiers such as `getHTTP2Server`, it is less than 40 %. Identifiers
/// with short words, such as `LinkLocalIPv6Address`, can have more than 40 %, but most of their letters belong to capitalised
/// words. Hexadecimal numbers and UUIDs do not mix capitals and small letters, so they do not count as random. Entropy is not
/// used, because it does not show whether a short word is random: any word of 20 different letters has the highest possible
/// entropy.
pub(super) fn is_random(word: &str) -> bool {
    if word.len() < RANDOM_BYTES_MIN || word.starts_with(['/', '.', '~']) {
        return false; // Many programs create directories with random names.
    }
    let Mixture { length, changes, has } = Mixture::of(word);
    // Secret access keys of AWS have no prefix, but always 40 characters of base64.
    let is_base64 = || word.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'));
    let changes_min = if word.len() == 40 && is_base64() { length * 3 / 10 } else { length * 2 / 5 };
    length >= RANDOM_BYTES_MIN
        && has == [true; 3]
        && changes >= changes_min
        && letters_in_capitalised_words(word) * 5 < length * 3
        && !PUBLIC.iter().any(|prefix| word.starts_with(prefix))
}

/// Number of letters that belong to words such as `Link`: a capital and at least two small letters. In random text, about a
/// fourth of all characters belong to such words.
fn letters_in_capitalised_words(text: &str) -> usize {
    let starts = text.match_indices(|letter: char| letter.is_ascii_uppercase());
    let small_letters = |(at, _): (usize, &str)| count(&text[at + 1..], u8::is_ascii_lowercase);
    starts.map(small_letters).filter(|small| *small >= 2).map(|small| small + 1).sum()
}

/// Whether a word was probably generated. This needs less evidence than [`is_random`], because the name of the value
/// already suggests a secret.
pub(super) fn is_generated(word: &str) -> bool {
    let Mixture { length, changes, has } = Mixture::of(word);
    let is_word = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.+/=%~".contains(&byte));
    is_word && length >= 8 && changes >= 3 && has[2] && !is_identifier(word)
}

/// Whether a word is probably base64, as in the header `Authorization: Basic`.
pub(super) fn is_base64(word: &str) -> bool {
    word.len() >= 8 && Mixture::of(word).changes >= 3
}

/// Whether the word is a git commit, a SHA-256 digest or a UUID.
fn is_identifier(word: &str) -> bool {
    let is_hex = |byte: u8| byte.is_ascii_hexdigit() || byte == b'-';
    matches!(word.len(), 36 | 40 | 64) && word.bytes().all(is_hex)
}
