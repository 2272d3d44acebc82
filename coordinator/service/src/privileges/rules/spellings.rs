//! Names of objects that Spark has not confirmed.

use libra_proto::registry::Grant;

use super::AskedGrant;

/// Returns the grant with its likely canonical name, and a warning if that may be wrong. `is_catalog_a_guess` says that
/// a server may have another default catalog.
pub(crate) fn guess_name(
    written: &Grant,
    default_catalog: &str,
    is_catalog_a_guess: bool,
) -> (Grant, Option<String>) {
    let guess = written.with_guessed_name(default_catalog);
    let advice = if guess != guess.folded() {
        "If that catalog ignores case, write the name in lower case"
    } else if written.lacks_catalog() && is_catalog_a_guess {
        "If the default catalog is another one, write its name"
    } else {
        return (guess, None);
    };
    let name = guess.object();
    let warning =
        format!("No Spark server could look the name up, so Libra took it as {name}. {advice}.");
    (guess, Some(warning))
}

/// What a revocation must name. A grant can be stored under a spelling that is not canonical: from an older release,
/// or from a time when no Spark server answered. It must stay revocable.
pub(crate) fn spellings_to_revoke(
    written: &Grant,
    canonical: AskedGrant,
    granted: &[Grant],
) -> Vec<AskedGrant> {
    let catalog = canonical.grant.name.first().map_or("", String::as_str);
    let written = AskedGrant {
        grant: written.with_default_catalog(catalog),
        ..canonical.clone()
    };
    let is_stored = |asked: &Grant| {
        granted.iter().any(|it| {
            (it.kind, &it.name) == (asked.kind, &asked.name)
                && (written.is_part_of_all || it.privilege == asked.privilege)
                && (it.to.eq_ignore_ascii_case(&asked.to) || it.group() == Some(asked.to.as_str()))
        })
    };
    if written == canonical || !is_stored(&written.grant) {
        vec![canonical]
    } else if is_stored(&canonical.grant) {
        vec![canonical, written]
    } else {
        vec![written]
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::types::Naming;

    use super::*;

    fn on(object: &str) -> Grant {
        Grant::parse("SELECT", object, "bob", Naming::Sql).unwrap()
    }

    #[test]
    fn a_grant_warns_if_its_table_name_is_unverified() {
        for (written, is_catalog_a_guess, name, warns) in [
            ("HR.Pay", false, "spark_catalog.hr.pay", false),
            ("hr.pay", true, "spark_catalog.hr.pay", true),
            ("c.hr.pay", true, "c.hr.pay", false),
            ("c.hr.Pay", false, "c.hr.Pay", true),
        ] {
            let (guess, warning) = guess_name(&on(written), "spark_catalog", is_catalog_a_guess);
            assert_eq!((guess, warning.is_some()), (on(name), warns));
        }
    }

    #[test]
    fn a_revoke_covers_each_stored_spelling_of_the_name() {
        let both = [on("c.hr.pay"), on("c.hr.PAY")];
        for granted in [&both[..1], &both[1..], &both[..]] {
            let canonical = AskedGrant::of_statement(on("c.hr.pay"), &[], false).unwrap();
            let named = spellings_to_revoke(&on("hr.PAY"), canonical, granted);
            assert_eq!(
                Vec::from_iter(named.into_iter().map(|it| it.grant)),
                granted
            );
        }
    }
}
