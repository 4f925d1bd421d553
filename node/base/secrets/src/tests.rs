//! Tests with the table in `tests/fixtures/secrets.txt`, which explains its format.

use proptest::prelude::*;

use super::*;

const TABLE: &str = include_str!("../tests/fixtures/secrets.txt");

/// A row of the table: a text, and the same text with masks.
struct Row {
    is_variable: bool,
    text: String,
    want: String,
}

fn rows() -> Vec<Row> {
    let mut is_variable = false;
    let mut random = Random(1);
    let mut rows = Vec::new();
    for line in TABLE.lines().filter(|line| !line.is_empty()) {
        if line.starts_with('#') {
            is_variable = if line.starts_with("## ") { line == "## variables and labels" } else { is_variable };
            continue;
        }
        let marked = random.fill_in(line).replace('␀', "\0").replace('␊', "\n");
        let mut parts = marked.split(['«', '»']);
        let mut want = parts.next().unwrap_or_default().to_owned();
        while let (Some(_), Some(visible)) = (parts.next(), parts.next()) {
            want = want + MASK + visible;
        }
        rows.push(Row { is_variable, text: marked.replace(['«', '»'], ""), want });
    }
    rows
}

/// Random characters for the placeholders of the table, the same in each run.
struct Random(u64);

impl Random {
    fn fill_in(&mut self, line: &str) -> String {
        let mut parts = line.split('{');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let placeholder =
                part.split_once('}').and_then(|(placeholder, rest)| Some((self.characters(placeholder)?, rest)));
            match placeholder {
                Some((characters, rest)) => text = text + &characters + rest,
                None => text = text + "{" + part,
            }
        }
        text
    }

    fn characters(&mut self, placeholder: &str) -> Option<String> {
        let digits = placeholder.trim_start_matches(|c: char| c.is_ascii_alphabetic());
        let alphabet: &[u8] = match &placeholder[..placeholder.len() - digits.len()] {
            "" => b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789",
            "A" => b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567",
            "x" => b"0123456789abcdef",
            "b" => b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/",
            _ => return None,
        };
        Some((0..digits.parse().ok()?).map(|_| char::from(alphabet[self.below(alphabet.len())])).collect())
    }

    /// A random number (xorshift64).
    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 >> 32).unwrap_or_default() % limit
    }
}

#[test]
fn secrets_are_masked_and_everything_else_stays_visible() {
    let rows = rows();
    let mut wrong = Vec::new();
    for Row { is_variable, text, want } in &rows {
        let mut check = |place: &str, got: &str, want: &str| {
            if got != want {
                wrong.push(format!("{place}: {text:?}\n     got {got:?}\n    want {want:?}"));
            }
        };
        if !is_variable {
            check("command line", &masked(text), want);
            continue;
        }
        let (name, value) = text.split_once('=').expect("a variable");
        let want = want.split_once('=').expect("a variable").1;
        check("variable", &masked_value(name, value), want);
        check("again", &masked_value(name, want), want);
        check("argument", &masked(&format!("env\0{name}={value}\0app")), &format!("env\0{name}={want}\0app"));
    }
    assert!(wrong.is_empty(), "{} wrong:\n{}", wrong.len(), wrong.join("\n"));
    let secrets = rows.iter().filter(|row| row.text != row.want).count();
    assert!(secrets >= 100 && rows.len() - secrets >= 80, "{secrets} of {} rows have secrets", rows.len());
}

#[test]
fn mesh_secrets_are_masked_everywhere_in_a_word() {
    let without_operator = gossip::identity::secret::ClusterSecret::generate().expect("random bytes").reveal();
    let operator = gossip::identity::secret::OperatorKey::generate().expect("random bytes");
    let rotated = gossip::identity::secret::OperatorKey::replacing(operator.join_secret()).expect("random bytes");
    let secrets = [
        ("scope1-", without_operator),
        ("scope2-", operator.join_secret().reveal()),
        ("scope-operator2-", operator.reveal()),
        ("scope3-", rotated.join_secret().reveal()),
        ("scope-operator3-", rotated.reveal()),
        ("scope-service1-", format!("scope-service1-{}", "abcdefgh".repeat(16))),
    ];
    for (prefix, secret) in secrets {
        for (before, after) in [("", ""), ("x", "x"), ("--join=", ",db1"), (prefix, ""), ("", secret.as_str())] {
            let text = format!("{before}{}{after}", secret.as_str());
            let got = masked(&text);
            assert!(got.contains(&format!("{prefix}***")) && !got.contains(&secret[prefix.len()..]), "{text}: {got}");
        }
    }
}

#[test]
fn a_secret_at_the_end_of_a_cut_text_is_masked() {
    let long = "x ".repeat(CUT_BYTES_MIN / 2);
    for (text, want) in [("postgres://shop:hunter2", "postgres://shop:***"), ("--password hun", "--password ***")] {
        assert_eq!(masked(&format!("{long}{text}")), format!("{long}{want}"));
    }
}

#[test]
fn a_value_in_the_first_of_several_lines_ends_with_its_line() {
    let got = masked_value("CONFIG", "DB_PASSWORD=a b\nMODE=test");
    assert_eq!(got, "DB_PASSWORD=***\nMODE=test");
}

#[test]
fn a_value_does_not_end_inside_a_character() {
    // Both characters end with the same byte.
    assert_eq!(masked("€Bearer abc¬def x"), "€Bearer *** x");
}

proptest! {
    #[test]
    fn no_text_causes_a_panic(parts in proptest::collection::vec(part(), 0..40)) {
        let text = parts.concat();
        let (name, value) = text.split_once('=').unwrap_or(("", &text));
        prop_assert!(masked(&text).len() <= text.len() * 3 && masked_value(name, value).len() <= text.len() * 3 + MASK.len());
    }
}

/// Parts of texts that the rules treat specially.
fn part() -> impl Strategy<Value = String> {
    let special = [
        "password",
        "--token",
        "key",
        "name",
        "value",
        "mysql -p",
        "curl -u",
        "Bearer",
        "-----BEGIN",
        "PRIVATE KEY",
        "-----END",
        "://",
        "http",
        "@",
        ":",
        "=",
        "=>",
        "\"",
        "\\\"",
        "\\",
        "'",
        "{",
        "}",
        "[",
        "]",
        "<",
        ">",
        ",",
        ";",
        "&",
        "?",
        "#",
        "/",
        " ",
        "\n",
        "\n  ",
        "- ",
        ": |\n ",
        "$'",
        "'\\''",
        "\0",
        "-c\0",
        "ü",
        "€",
        "ghp_",
        "scope1-",
        "abcdefgh12345678",
        "hook/",
        "$",
        "1//0",
    ];
    prop_oneof![
        proptest::sample::select(special.to_vec()).prop_map(str::to_owned),
        any::<char>().prop_map(String::from)
    ]
}

#[test]
fn passwords_in_sql_and_in_dumps_of_php_are_masked() {
    let cases = [
        ("CREATE USER a IDENTIFIED BY 'two words' failed", "CREATE USER a IDENTIFIED BY '***' failed"),
        ("alter user a identified with ed25519 by 'hunter2'", "alter user a identified with ed25519 by '***'"),
        ("SELECT 1 ORDER BY 'name'", "SELECT 1 ORDER BY 'name'"),
        ("Array ( [user] => ada [password] => hunter2 )", "Array ( [user] => ada [password] => *** )"),
        ("$config['password'] = 'hunter2';", "$config['password'] = '***';"),
        ("[token] has expired", "[token] has expired"),
    ];
    for (text, want) in cases {
        assert_eq!(masked(text), want);
    }
}
