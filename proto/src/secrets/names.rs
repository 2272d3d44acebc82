//! Decides whether the value of a setting, an option or a column is a secret, based on its name.

use std::sync::OnceLock;

use regex::Regex;

/// A value is a secret if its name contains one of these parts. They are compared in lower case and without dots,
/// dashes and underscores. They cover the names that Spark hides by default (`spark.redaction.regex`), and the keys of
/// object stores.
const PARTS: [&str; 16] = [
    "secret",
    "password",
    "passwd",
    "passphrase",
    "token",
    "credential",
    "signature",
    "accesskey",
    "accountkey",
    "apikey",
    "encryptionkey",
    "masterkey",
    "privatekey",
    "sharedkey",
    "azuresas",
    "azureencryptionencoded",
];
/// A value is a secret if the last word of its name is one of these.
const LAST_WORDS: [&str; 3] = ["pass", "pwd", "sig"];

static CONFIGURED_PATTERN: OnceLock<Regex> = OnceLock::new();

/// Adds a regular expression for names of secrets, for the whole process: the value of `spark.redaction.regex` in the
/// configuration. Only the first call has an effect.
pub fn add_pattern(pattern: &str) {
    if let Ok(pattern) = Regex::new(pattern) {
        let _ = CONFIGURED_PATTERN.set(pattern);
    }
}

/// Checks whether [`add_pattern`] can use this regular expression.
///
/// # Errors
/// If the pattern is no regular expression, or uses a feature that only Java supports. The error says what is allowed.
pub fn check_pattern(pattern: &str) -> Result<(), String> {
    let allowed = "a regular expression without look-around and back-references, because Libra also uses it for redaction";
    Regex::new(pattern).map_or_else(|_| Err(allowed.to_owned()), |_| Ok(()))
}

/// Whether a setting, an option or a column with this name has a secret value.
pub fn is_secret(name: &str) -> bool {
    let letters = name.chars().filter(char::is_ascii_alphanumeric);
    let plain: String = letters.map(|c| c.to_ascii_lowercase()).collect();
    // Settings such as `credentials.provider` name the source of credentials, not the credentials themselves.
    let is_source = plain.ends_with("provider") || plain.ends_with("providerpath");
    let has = |part: &&str| plain.contains(part) && !(is_source && *part == "credential");
    PARTS.iter().any(has)
        || LAST_WORDS.iter().any(|word| {
            let end = name.len().saturating_sub(word.len());
            let is_last = name
                .get(end..)
                .is_some_and(|it| it.eq_ignore_ascii_case(word));
            is_last && !name[..end].ends_with(char::is_alphanumeric)
        })
        || CONFIGURED_PATTERN
            .get()
            .is_some_and(|pattern| pattern.is_match(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_settings_are_detected_by_name() {
        for name in [
            "spark.hadoop.fs.s3a.secret.key",
            "spark.hadoop.fs.s3a.access.key",
            "fs.azure.account.key.acct.dfs.core.windows.net",
            "fs.azure.sas.container.acct.blob.core.windows.net",
            "fs.gs.auth.service.account.private.key",
            "fs.azure.encryption.encoded.client-provided-key",
            "fs.adl.oauth2.credential",
            "fs.s3a.encryption.key",
            "spark.ssl.keyStorePassword",
            "javax.jdo.option.ConnectionPassword",
            "es.net.http.auth.pass",
            "PWD",
            "sig",
            "API_KEY",
            "X-Amz-Signature",
            "libra.bootstrap-token",
            "libra.security.login.clientSecret",
        ] {
            assert!(is_secret(name), "{name}");
        }
        for name in [
            "",
            "spark.sql.shuffle.partitions",
            "spark.hadoop.fs.s3a.aws.credentials.provider",
            "hadoop.security.credential.provider.path",
            "spark.app.name",
            "key",
            "compass",
            "libra.tls.key",
            "libra.security.jwt.keys",
        ] {
            assert!(!is_secret(name), "{name}");
        }
    }

    #[test]
    fn a_configured_pattern_marks_additional_names_as_secret() {
        assert!(!is_secret("spark.my.pin"));
        add_pattern("(?i)pin$");
        assert!(is_secret("spark.my.PIN") && is_secret("spark.my.password"));
        assert!(check_pattern("(?i)secret|password").is_ok());
        assert!(check_pattern("(?<!a)b").is_err());
    }
}
