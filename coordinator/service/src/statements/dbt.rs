//! dbt adds a comment to each statement: `/* {"app": "dbt", …, "node_id": "model.shop.orders"} */`. Libra makes a
//! description and tags of it. The text that Spark gets stays as it is.

use libra_proto::registry::Submit;
use serde::Deserialize;

use crate::client_kind::DBT_TAG;
use crate::statements::tags::add_tag;

/// A longer name is not dbt's, and would get around the limit of descriptions.
const MAX_NODE_BYTES: usize = 512;

#[derive(Deserialize)]
struct Comment {
    app: String,
    /// Kind, project and name, with dots between them. Absent if dbt only looks at the catalog.
    node_id: Option<String>,
}

/// The text of a statement without dbt's comment.
pub fn without_dbt_comment(code: &str) -> &str {
    split(code).map_or(code, |(_, sql)| sql)
}

/// Gives a statement of dbt its tags. It also gets the name of its model, unless the user has described it.
pub(crate) fn label_dbt_statement(submit: &mut Submit) {
    let Some((comment, _)) = split(&submit.code) else {
        return;
    };
    add_tag(&mut submit.tags, DBT_TAG);
    let node = comment
        .node_id
        .filter(|it| it.len() <= MAX_NODE_BYTES)
        .unwrap_or_default();
    if let [kind, _project, name, ..] = node.split('.').collect::<Vec<_>>()[..] {
        add_tag(&mut submit.tags, &format!("{DBT_TAG}:{name}"));
        // Libra itself has written the description of a forwarded operation.
        if submit.description.is_none() || submit.forwarded.is_some() {
            submit.description = Some(format!("dbt {kind} {name}"));
        }
    }
}

/// Splits a text into dbt's comment and the rest. With dbt's option `append`, the comment comes last.
fn split(code: &str) -> Option<(Comment, &str)> {
    let parse = |json: &str| {
        serde_json::from_str::<Comment>(json)
            .ok()
            .filter(|it| it.app == "dbt")
    };
    let at_start = || {
        let (json, sql) = code.trim_start().strip_prefix("/*")?.split_once("*/")?;
        Some((parse(json)?, sql))
    };
    at_start().or_else(|| {
        let (sql, json) = code
            .trim_end()
            .trim_end_matches(';')
            .strip_suffix("*/")?
            .rsplit_once("/*")?;
        Some((parse(json)?, sql))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_comment_of_dbt_becomes_a_description_and_tags() {
        for (code, description, tags) in [
            (
                r#" /* {"app": "dbt", "node_id": "model.shop.orders"} */ select 1"#,
                Some("dbt model orders"),
                "dbt dbt:orders",
            ),
            (
                r#"/* mine */ select 1 /* {"app": "dbt", "node_id": "test.shop.unique_id.5f"} */;"#,
                Some("dbt test unique_id"),
                "dbt dbt:unique_id",
            ),
            (
                r#"/* {"app": "dbt", "connection_name": "list_schemas"} */ show databases"#,
                None,
                "dbt",
            ),
            (
                r#"/* {"app": "other", "node_id": "model.shop.orders"} */ select 1"#,
                None,
                "",
            ),
            (r#"select '/* {"app": "dbt"} */'"#, None, ""),
        ] {
            let mut submit = Submit {
                code: code.to_owned(),
                ..Submit::default()
            };
            label_dbt_statement(&mut submit);
            assert_eq!(
                (submit.description.as_deref(), &*submit.tags.join(" ")),
                (description, tags)
            );
            assert_eq!(without_dbt_comment(code).contains("app"), tags.is_empty());
        }
    }
}
