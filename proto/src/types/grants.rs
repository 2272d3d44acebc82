//! Grants as texts, in the words of the SQL statement `GRANT SELECT ON sales.orders TO bob`.

use crate::registry::{Grant, ObjectKind, Ownership, Privilege};
use crate::sql::quoted;

/// The names that clients use for privileges.
pub const PRIVILEGES: [(&str, Privilege); 7] = [
    ("SELECT", Privilege::Select),
    ("MODIFY", Privilege::Modify),
    ("CREATE", Privilege::Create),
    ("OWN", Privilege::Own),
    ("PATH", Privilege::Path),
    ("PYTHON", Privilege::Python),
    ("CODE", Privilege::Code),
];
/// Other words for `MODIFY`.
const WRITES: [&str; 3] = ["INSERT", "UPDATE", "DELETE"];
/// A grant to this name applies to all users.
pub const EVERYONE: &str = "everyone";
/// Spark's own catalog.
pub const SESSION_CATALOG: &str = "spark_catalog";
/// Spark's setting for the catalog of names that have none.
pub const DEFAULT_CATALOG_KEY: &str = "spark.sql.defaultCatalog";
const GROUP: &str = "group ";

/// How to read the name of a grant's table, schema or catalog if no word such as `SCHEMA` stands before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Naming {
    /// As in SQL: `sales.orders` is a table in the default catalog. The command line uses this.
    Sql,
    /// Each name begins with its catalog: `catalog`, `catalog.schema` or `catalog.schema.table`. REST uses this.
    Full,
}

/// A part of a grant that cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrantError {
    /// `privilege`, `object` or `to`.
    pub field: &'static str,
    pub allowed: &'static str,
}

impl Privilege {
    /// The name of the privilege in SQL and in the APIs.
    pub fn label(self) -> &'static str {
        let found = PRIVILEGES.iter().find(|(_, privilege)| *privilege == self);
        found.map_or("", |(label, _)| label)
    }

    /// Whether this privilege gives `other` on the same object.
    pub fn includes(self, other: Self) -> bool {
        self == other || matches!((self, other), (Self::Own, _) | (Self::Code, Self::Python))
    }

    /// Parses the name of a privilege, in any case.
    pub fn parse(text: &str) -> Option<Self> {
        if WRITES.iter().any(|word| word.eq_ignore_ascii_case(text)) {
            return Some(Self::Modify);
        }
        let found = PRIVILEGES
            .iter()
            .find(|(label, _)| label.eq_ignore_ascii_case(text));
        found.map(|(_, privilege)| *privilege)
    }
}

impl ObjectKind {
    /// The privileges that `GRANT ALL` gives on such an object. `OWN`, `PYTHON` and `CODE` must be granted by name.
    pub fn all_privileges(self) -> &'static [Privilege] {
        match self {
            Self::Table => &[Privilege::Select, Privilege::Modify],
            Self::Schema | Self::Catalog => {
                &[Privilege::Select, Privilege::Modify, Privilege::Create]
            }
            Self::Path => &[Privilege::Path],
            Self::Code | Self::Unspecified => &[],
        }
    }

    /// The name of the kind in the messages to Libra's plug-in in Spark.
    pub fn label(self) -> &'static str {
        self.as_str_name().trim_start_matches("OBJECT_KIND_")
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::from_str_name(&format!("OBJECT_KIND_{text}"))
            .filter(|kind| *kind != Self::Unspecified)
    }
}

impl Grant {
    /// Parses what a user has written. The name keeps its case, and may [lack its catalog](Self::lacks_catalog).
    ///
    /// `object` is a path for the privilege `PATH`, empty for `PYTHON` and `CODE`, and otherwise a name. `CATALOG`, `SCHEMA` or `TABLE`
    /// can stand before the name. `to` is `bob`, `user:bob`, `group analysts`, `group:analysts` or `everyone`.
    ///
    /// # Errors
    /// When `privilege`, `object` or `to` is not valid.
    pub fn parse(
        privilege: &str,
        object: &str,
        to: &str,
        naming: Naming,
    ) -> Result<Self, GrantError> {
        let error = |field, allowed| GrantError { field, allowed };
        let privilege = Privilege::parse(privilege).ok_or(error(
            "privilege",
            "one of SELECT, MODIFY (or INSERT, UPDATE, DELETE), CREATE, OWN, PATH, PYTHON and CODE",
        ))?;
        let (kind, name) = match privilege {
            Privilege::Python | Privilege::Code if object.trim().is_empty() => {
                Ok((ObjectKind::Code, Vec::new()))
            }
            Privilege::Python | Privilege::Code => Err(error(
                "object",
                "none; the privileges PYTHON and CODE take no object, so remove the object",
            )),
            Privilege::Path => {
                parse_path(object).ok_or(error("object", "a path, such as `s3a://data/in`"))
            }
            _ => parse_object(object, naming).ok_or(error("object", naming.examples())),
        }?;
        let to = Self::parse_principal(to)?;
        Ok(Self {
            privilege: privilege.into(),
            kind: kind.into(),
            name,
            to,
        })
    }

    /// Parses who gets a privilege. Returns the name as SQL has it: `bob`, `group analysts` or `everyone`.
    ///
    /// # Errors
    /// When the name is empty or not allowed.
    pub fn parse_principal(text: &str) -> Result<String, GrantError> {
        parse_principal(text).ok_or(GrantError {
            field: "to",
            allowed: "`user:NAME`, `group:NAME` or `everyone`",
        })
    }

    /// Whether the text explicitly names a user, as `user:bob` does. A plain name can also mean a group.
    pub fn names_user(text: &str) -> bool {
        after(text.trim(), "user:").is_some()
    }

    /// The group that has the privilege. `None` if a user or everyone has it.
    pub fn group(&self) -> Option<&str> {
        self.to.strip_prefix(GROUP)
    }

    /// The same privilege for the group that has the name of this grant's user.
    #[must_use]
    pub fn to_group_of_same_name(&self) -> Self {
        Self {
            to: format!("{GROUP}{}", self.to),
            ..self.clone()
        }
    }

    /// Parses an object for a search, without a privilege. A text with a slash or a colon is a path.
    ///
    /// # Errors
    /// When the text is neither a name nor a path.
    pub fn parse_object(object: &str, naming: Naming) -> Result<Self, GrantError> {
        let is_path = object.contains(['/', ':']) && !object.contains('`');
        let privilege = if is_path {
            Privilege::Path
        } else {
            Privilege::Select
        };
        Self::parse(privilege.label(), object, EVERYONE, naming)
    }

    /// The object as [`Naming::Full`] reads it. Empty for `PYTHON` and `CODE`.
    pub fn full_name(&self) -> String {
        let object = self.object();
        // Without the keyword `SCHEMA`, the name of a nested schema would be read as a table's name.
        let needs_word = self.kind() == ObjectKind::Schema && self.name.len() > 2;
        match object.split_once(' ') {
            Some((_, name)) if self.kind() != ObjectKind::Table && !needs_word => name.to_owned(),
            _ => object,
        }
    }

    /// Who has the privilege: `user:bob`, `group:analysts` or `everyone`.
    pub fn principal(&self) -> String {
        match self.to.strip_prefix(GROUP) {
            Some(group) => format!("group:{group}"),
            None if self.to == EVERYONE => self.to.clone(),
            None => format!("user:{}", self.to),
        }
    }

    /// The object as it is written after `ON` in SQL. Empty for `PYTHON` and `CODE`.
    pub fn object(&self) -> String {
        let word = match self.kind() {
            ObjectKind::Catalog => "CATALOG ",
            ObjectKind::Schema => "SCHEMA ",
            ObjectKind::Path => return format!("PATH {}", self.name.concat()),
            ObjectKind::Table | ObjectKind::Code | ObjectKind::Unspecified => "",
        };
        format!("{word}{}", dotted(&self.name))
    }

    /// Whether the object is a catalog, a schema or a table.
    pub fn is_in_catalog(&self) -> bool {
        !matches!(self.kind(), ObjectKind::Path | ObjectKind::Code)
    }

    /// Whether the user has left the catalog out. Then the first part of the name is empty.
    pub fn lacks_catalog(&self) -> bool {
        self.name.first().is_some_and(String::is_empty)
    }

    /// The same grant, with `catalog` filled in if its name has no catalog.
    #[must_use]
    pub fn with_default_catalog(&self, catalog: &str) -> Self {
        let mut grant = self.clone();
        if let Some(first) = grant.name.first_mut().filter(|it| it.is_empty()) {
            catalog.clone_into(first);
        }
        grant
    }

    /// The same grant with its likely canonical name, for when Spark cannot be asked. Only Spark's own catalog is known to
    /// ignore case.
    #[must_use]
    pub fn with_guessed_name(&self, default_catalog: &str) -> Self {
        let grant = self.with_default_catalog(default_catalog);
        match is_in_session_catalog(&grant.name) {
            true => grant.folded(),
            false => grant,
        }
    }

    /// The same grant, with the name of its table, schema or catalog in lower case.
    #[must_use]
    pub fn folded(&self) -> Self {
        let mut grant = self.clone();
        if self.is_in_catalog() {
            grant.name = self.name.iter().map(|it| it.to_lowercase()).collect();
        }
        grant
    }

    /// The grant as it is written in SQL, without the leading `GRANT`.
    pub fn text(&self) -> String {
        let object = match self.object() {
            object if object.is_empty() => object,
            object => format!(" ON {object}"),
        };
        format!("{}{object} TO {}", self.privilege().label(), self.to)
    }

    /// Whether this grant gives the privilege in `needed` to the user in `needed`. `groups` are that user's groups.
    pub fn covers(&self, needed: &Self, groups: &[String]) -> bool {
        let gives = self.privilege().includes(needed.privilege());
        gives && self.applies_to_user(&needed.to, groups) && self.applies_to_object(needed)
    }

    /// Whether the grant is for this user, for one of these groups, or for everyone.
    pub fn applies_to_user(&self, user: &str, groups: &[String]) -> bool {
        let group = self.to.strip_prefix(GROUP);
        self.to == user
            || self.to == EVERYONE
            || group.is_some_and(|group| groups.iter().any(|it| it == group))
    }

    /// Whether the grant is on the object of `other`, or on something that contains this object.
    pub fn applies_to_object(&self, other: &Self) -> bool {
        self.applies_to_name(other.kind(), &other.name)
    }

    /// Whether the grant covers the object of this kind and name. A table and a schema of one name are different objects.
    pub fn applies_to_name(&self, kind: ObjectKind, name: &[String]) -> bool {
        match (self.kind(), kind) {
            (ObjectKind::Path, ObjectKind::Path) => {
                let (directory, path) = (self.name.concat(), name.concat());
                let rest = path.strip_prefix(&directory);
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
            (ObjectKind::Code, ObjectKind::Code) => true,
            (ObjectKind::Path | ObjectKind::Code, _) | (_, ObjectKind::Path | ObjectKind::Code) => {
                false
            }
            (own, _) if self.name == name => own == kind,
            (own, _) => own != ObjectKind::Table && name.starts_with(&self.name),
        }
    }
}

impl Ownership {
    /// This ownership as a grant of `OWN`.
    pub fn to_grant(&self) -> Grant {
        Grant {
            privilege: Privilege::Own.into(),
            kind: self.kind,
            name: self.name.clone(),
            to: self.owner.clone(),
        }
    }
}

/// The key under which searches find a table: its SQL name in lower case, without needless backquotes.
pub fn folded_name(name: &str) -> String {
    let lower = name.to_lowercase();
    if !lower.contains('`') {
        return lower;
    }
    parse_name(&lower).map_or(lower, |parts| dotted(&parts))
}

/// Quotes each part of a dotted name, so that it is safe in SQL. A text that is no such name becomes a single part.
pub fn quoted_name(name: &str) -> String {
    let parts = parse_name(name.trim()).unwrap_or_else(|| vec![name.to_owned()]);
    let parts: Vec<_> = parts.iter().map(|it| quoted(it)).collect();
    parts.join(".")
}

/// Joins the parts of a name as the plug-in's `Securable.java` does.
fn dotted(parts: &[String]) -> String {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let written = |part: &String| match part.chars().all(is_plain) && !part.is_empty() {
        true => part.clone(),
        false => quoted(part),
    };
    parts.iter().map(written).collect::<Vec<_>>().join(".")
}

fn is_in_session_catalog(name: &[String]) -> bool {
    name.first()
        .is_some_and(|it| it.eq_ignore_ascii_case(SESSION_CATALOG))
}

impl Naming {
    fn examples(self) -> &'static str {
        match self {
            Self::Sql => "`schema.table`, `SCHEMA name` or `CATALOG name`",
            Self::Full => "`catalog`, `catalog.schema` or `catalog.schema.table`",
        }
    }
}

/// The text after `prefix`. The prefix is matched case-insensitively.
fn after<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let (first, rest) = text.split_at_checked(prefix.len())?;
    first.eq_ignore_ascii_case(prefix).then(|| rest.trim())
}

/// Returns the name as SQL has it: `bob`, `group analysts` or `everyone`.
fn parse_principal(text: &str) -> Option<String> {
    let text = text.trim();
    let (prefix, name) = if let Some(group) = after(text, "group:").or(after(text, GROUP)) {
        (GROUP, group)
    } else if let Some(user) = after(text, "user:") {
        // A user name must not look like `everyone` or a group, because the privilege would then go to many users.
        (
            "",
            Some(user).filter(|it| *it != EVERYONE && !it.starts_with(GROUP))?,
        )
    } else {
        ("", text)
    };
    (!name.is_empty() && !name.contains(char::is_control)).then(|| format!("{prefix}{name}"))
}

fn parse_path(text: &str) -> Option<(ObjectKind, Vec<String>)> {
    let text = text.trim();
    let url = after(text, "PATH ").unwrap_or(text).trim_matches('\'');
    let is_path = url.contains(['/', ':']);
    let url = url.trim_end_matches('/');
    (is_path && !url.is_empty()).then(|| (ObjectKind::Path, vec![url.to_owned()]))
}

fn parse_object(text: &str, naming: Naming) -> Option<(ObjectKind, Vec<String>)> {
    const WORDS: [(&str, ObjectKind); 5] = [
        ("CATALOG ", ObjectKind::Catalog),
        ("SCHEMA ", ObjectKind::Schema),
        ("DATABASE ", ObjectKind::Schema),
        ("TABLE ", ObjectKind::Table),
        ("VIEW ", ObjectKind::Table),
    ];
    let text = text.trim();
    let mut words = WORDS.into_iter();
    let word = words.find_map(|(word, kind)| Some((kind, after(text, word)?)));
    let mut name = parse_name(word.map_or(text, |(_, rest)| rest))?;
    let has_catalog = naming == Naming::Full || is_in_session_catalog(&name);
    let kind = match (word, name.len()) {
        (Some((kind, _)), _) => kind,
        (None, 1) if has_catalog => ObjectKind::Catalog,
        (None, 2) if has_catalog => ObjectKind::Schema,
        (None, _) => ObjectKind::Table,
    };
    match (kind, name.len()) {
        (ObjectKind::Catalog, 2..) | (ObjectKind::Table, 1) => return None,
        (ObjectKind::Schema, 1) | (ObjectKind::Table, 2) => name.insert(0, String::new()),
        _ => {}
    }
    Some((kind, name))
}

/// Splits a name at its dots. Parts in backquotes may contain dots.
fn parse_name(text: &str) -> Option<Vec<String>> {
    let mut parts = vec![String::new()];
    let mut is_quoted = false;
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '`' if is_quoted && letters.next_if_eq(&'`').is_some() => parts.last_mut()?.push('`'),
            '`' => is_quoted = !is_quoted,
            '.' if !is_quoted => parts.push(String::new()),
            letter if is_quoted || !(letter.is_whitespace() || "/:".contains(letter)) => {
                parts.last_mut()?.push(letter);
            }
            _ => return None,
        }
    }
    (!is_quoted && parts.iter().all(|part| !part.is_empty())).then_some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(text: &str) -> Grant {
        let (privilege, rest) = text.split_once(" ON ").unwrap_or((text, ""));
        let (object, to) = rest.split_once(" TO ").unwrap();
        Grant::parse(privilege, object, to, Naming::Sql)
            .unwrap()
            .with_guessed_name(SESSION_CATALOG)
    }

    #[test]
    fn a_grant_parses_only_if_its_fields_are_valid() {
        for (privilege, object, to, expected) in [
            (
                "select",
                "Sales.Orders",
                "bob",
                "SELECT ON spark_catalog.sales.orders TO bob",
            ),
            (
                "MODIFY",
                "table ice.s.`t.1`",
                "GROUP x y",
                "MODIFY ON ice.s.`t.1` TO group x y",
            ),
            (
                "CREATE",
                "schema sales",
                "everyone",
                "CREATE ON SCHEMA spark_catalog.sales TO everyone",
            ),
            ("OWN", "CATALOG ice", "bob", "OWN ON CATALOG ice TO bob"),
            ("insert", "a.b.`c``d`", "bob", "MODIFY ON a.b.`c``d` TO bob"),
            (
                "PATH",
                "PATH 's3a://Data/'",
                "bob",
                "PATH ON PATH s3a://Data TO bob",
            ),
            ("CODE", "", "bob", "CODE TO bob"),
        ] {
            assert_eq!(
                Grant::parse(privilege, object, to, Naming::Sql)
                    .unwrap()
                    .with_guessed_name(SESSION_CATALOG)
                    .text(),
                expected,
                "{object}"
            );
        }
        for (privilege, object, to, field) in [
            ("READ", "a.b", "bob", "privilege"),
            ("SELECT", "orders", "bob", "object"),
            ("SELECT", "a..b", "bob", "object"),
            ("SELECT", "", "bob", "object"),
            ("SELECT", "PATH /x", "bob", "object"),
            ("CODE", "a.b", "bob", "object"),
            ("PYTHON", "a.b", "bob", "object"),
            ("PATH", "a.b", "bob", "object"),
            ("SELECT", "s3a://data", "bob", "object"),
            ("SELECT", "a.b", " ", "to"),
            ("SELECT", "a.b", "group:", "to"),
            ("SELECT", "a.b", "user:everyone", "to"),
        ] {
            assert_eq!(
                Grant::parse(privilege, object, to, Naming::Sql)
                    .unwrap_err()
                    .field,
                field,
                "{privilege} {object}"
            );
        }
    }

    #[test]
    fn grants_with_fully_qualified_names_round_trip() {
        for (privilege, object, to, expected) in [
            ("OWN", "ice", "user:bob", "OWN ON CATALOG ice TO bob"),
            (
                "CREATE",
                "ice.sales",
                "group:a b",
                "CREATE ON SCHEMA ice.sales TO group a b",
            ),
            (
                "SELECT",
                "ice.sales.`a b`",
                "everyone",
                "SELECT ON ice.sales.`a b` TO everyone",
            ),
            (
                "SELECT",
                "SCHEMA ice.a.b",
                "user:bob",
                "SELECT ON SCHEMA ice.a.b TO bob",
            ),
            (
                "PATH",
                "s3a://data/a b",
                "user:bob",
                "PATH ON PATH s3a://data/a b TO bob",
            ),
            ("CODE", "", "user:bob", "CODE TO bob"),
        ] {
            let grant = Grant::parse(privilege, object, to, Naming::Full).unwrap();
            assert_eq!(grant.text(), expected);
            assert_eq!(
                (grant.full_name(), grant.principal()),
                (object.into(), to.into())
            );
        }
    }

    #[test]
    fn objects_that_differ_only_in_case_or_kind_are_distinct() {
        let on = |object| grant(&format!("SELECT ON {object} TO bob"));
        for (granted, needed, covers) in [
            ("c.hr.Pay", "c.hr.`Pay`", true),
            ("c.hr.pay", "c.hr.Pay", false),
            ("SPARK_CATALOG.hr.PAY", "hr.Pay", true),
            ("c.hr.eu", "c.hr.eu.pay", false),
            ("c.hr.eu", "SCHEMA c.hr.eu", false),
            ("SCHEMA c.hr.eu", "c.hr.eu", false),
            ("SCHEMA c.hr.eu", "c.hr.eu.pay", true),
            ("SCHEMA c.hr", "SCHEMA c.hr.eu", true),
        ] {
            assert_eq!(
                on(granted).covers(&on(needed), &[]),
                covers,
                "{granted}, {needed}"
            );
        }
    }

    #[test]
    fn code_covers_python_but_python_does_not_cover_code() {
        let [python, code] =
            ["python", "CODE"].map(|it| Grant::parse(it, "", "bob", Naming::Sql).unwrap());
        assert_eq!(python.text(), "PYTHON TO bob");
        assert!(code.covers(&python, &[]));
        assert!(!python.covers(&code, &[]));
        assert!(!grant("OWN ON CATALOG c TO bob").covers(&python, &[]));
    }

    #[test]
    fn object_names_are_normalized_with_correct_quoting() {
        assert_eq!(folded_name("c.`Hr`.`A-b`"), "c.hr.`a-b`");
        assert_eq!(quoted_name(" Hr.`a.b` "), "`Hr`.`a.b`");
        assert_eq!(quoted_name("t` x"), "`t`` x`");
    }

    #[test]
    fn a_grant_covers_child_objects_and_subdirectories() {
        let needed = grant("SELECT ON sales.orders TO bob");
        for (text, covers) in [
            ("SELECT ON sales.orders TO bob", true),
            ("OWN ON SCHEMA sales TO group x", true),
            ("SELECT ON CATALOG spark_catalog TO everyone", true),
            ("SELECT ON sales.orders TO ann", false),
            ("SELECT ON sales.orders TO group y", false),
            ("MODIFY ON sales.orders TO bob", false),
            ("SELECT ON sales.parts TO bob", false),
        ] {
            assert_eq!(
                grant(text).covers(&needed, &["x".to_owned()]),
                covers,
                "{text}"
            );
        }
        let path = grant("PATH ON PATH /data/in TO bob");
        assert!(path.covers(&grant("PATH ON PATH /data/in/x TO bob"), &[]));
        assert!(!path.covers(&grant("PATH ON PATH /data/input TO bob"), &[]));
    }
}
