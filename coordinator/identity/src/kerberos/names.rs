//! Which user a principal is.

use libra_config::Security;
use libra_proto::types::UserName;

/// The user of a principal.
///
/// # Errors
/// Why the principal is refused, and the remedy.
pub fn user_of(principal: &str, security: &Security) -> Result<UserName, String> {
    let config = &security.kerberos;
    if let Some(user) = config.names.get(principal) {
        return Ok(user.clone());
    }
    let refusal = |why: &str| {
        format!(
            "the principal `{principal}` {why}; an operator can map it to a user in libra.security.kerberos.names"
        )
    };
    // An `@` inside of a name is escaped with a backslash, which no user's name has.
    let (name, realm) = principal.split_once('@').unwrap_or((principal, ""));
    if !config.realms.iter().any(|it| it == realm) {
        return Err(refusal(
            "belongs to no realm in libra.security.kerberos.realms",
        ));
    }
    if name.contains('/') {
        return Err(refusal("has an instance"));
    }
    // Active Directory issues a ticket in whichever case the user types. Each spelling would be a separate user, so a
    // disabled user could log in again.
    if name.contains(char::is_uppercase) && !security.has_directory() {
        return Err(refusal(
            "contains uppercase letters, which Libra accepts only with an LDAP directory",
        ));
    }
    let user = name.to_ascii_lowercase().parse();
    user.map_err(|_| refusal("is not allowed as a user name"))
}

#[cfg(test)]
mod tests {
    use libra_config::Authentication;

    use super::*;

    #[test]
    fn an_unmapped_principal_must_be_a_plain_name_in_a_listed_realm() {
        let mut security = Security {
            authentication: Some(vec![Authentication::Kerberos]),
            ..Security::default()
        };
        security.kerberos.realms = vec!["A.COM".to_owned()];
        security
            .kerberos
            .names
            .insert("hue/h1@B.COM".to_owned(), "hue".parse().unwrap());
        for (principal, expected) in [
            ("alice@A.COM", "alice"),
            ("hue/h1@B.COM", "hue"),
            ("hue/h2@B.COM", "no realm"),
            ("alice@a.com", "no realm"),
            ("alice", "no realm"),
            (r"alice\@B.COM@A.COM", "no realm"),
            (r"alice@B.COM\@A.COM", "no realm"),
            ("alice/admin@A.COM", "instance"),
            ("Alice@A.COM", "uppercase"),
            ("host$@A.COM", "not allowed"),
            ("@A.COM", "not allowed"),
        ] {
            match user_of(principal, &security) {
                Ok(user) => assert_eq!(user.as_str(), expected),
                Err(refusal) => assert!(
                    refusal.split_once("` ").unwrap().1.contains(expected),
                    "{refusal}"
                ),
            }
        }
        security.ldap.url = "ldaps://a.com".to_owned();
        assert_eq!(user_of("Alice@A.COM", &security).unwrap().as_str(), "alice");
    }
}
