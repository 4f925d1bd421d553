//! Arguments in which well-known programs expect a password, although the names of the flags do not show this.

/// A flag that takes a password.
#[derive(Debug)]
pub(super) struct PasswordFlag {
    pub(super) name: &'static str,
    pub(super) form: PasswordForm,
}

/// Where the password of a flag is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PasswordForm {
    /// Directly behind the flag, as in `-px`. The next argument is not a password.
    Attached,
    /// Only in the next argument, because other flags of the program begin with the same letter.
    Next,
    /// Directly behind the flag or in the next argument.
    Either,
    /// Directly behind the flag or in the next argument, after a user name: `user:x` or `user%x`.
    AfterUser,
}

impl PasswordFlag {
    /// Whether the word is this flag, perhaps with an attached value.
    pub(super) fn matches(&self, word: &str) -> bool {
        let may_be_attached = self.name.len() == 2 && self.form != PasswordForm::Next;
        word == self.name || (may_be_attached && word.starts_with(self.name))
    }
}

macro_rules! flags {
    ($($name:literal $form:ident),+) => { &[$(PasswordFlag { name: $name, form: PasswordForm::$form }),+] };
}

/// The flags with which a program takes a password. `None` if the word is no known program.
pub(super) fn password_flags(word: &str) -> Option<&'static [PasswordFlag]> {
    let program = word.rsplit('/').next().unwrap_or(word);
    Some(match program {
        "7z" | "7za" | "7zr" | "mariadb" | "mariadb-admin" | "mariadb-dump" | "mysql" | "mysqladmin" | "mysqldump" => {
            flags!["-p" Attached]
        }
        "curl" => flags!["-u" AfterUser, "--user" AfterUser, "-U" AfterUser, "--proxy-user" AfterUser],
        "ldapadd" | "ldapdelete" | "ldapmodify" | "ldapsearch" => flags!["-w" Either],
        "rpcclient" | "smbclient" | "smbget" => flags!["-U" AfterUser],
        "redis-cli" | "valkey-cli" => flags!["-a" Next],
        "bcp" | "ipmitool" | "isql" | "mosquitto_pub" | "mosquitto_sub" | "sqlcmd" | "unzip" | "zip" => {
            flags!["-P" Either]
        }
        "login" if program == word => flags!["-p" Either], // `docker login -u user -p x`
        "mongo" | "mongodump" | "mongorestore" | "mongosh" | "sshpass" => flags!["-p" Either],
        "snmpbulkwalk" | "snmpget" | "snmpset" | "snmpwalk" => flags!["-c" Next, "-A" Next, "-X" Next],
        "ssh-keygen" => flags!["-N" Next, "-P" Next],
        "openssl" => flags!["-k" Next, "-K" Next],
        "rsync" | "scp" | "sftp" | "ssh" => &[], // Here `-p` is a port, as in `sshpass -e ssh -p 22 db1`.
        _ => return None,
    })
}
