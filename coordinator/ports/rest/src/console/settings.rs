//! `/settings`: the settings of the cluster.

use axum::extract::Form;
use axum::response::Response;
use libra_config::cluster_settings::is_fixed;
use libra_proto::admin::Setting;
use maud::{Markup, html};

use super::edited::{edited_fields, original_value};
use super::page::{Visit, redirect_to};
use crate::problem::Problem;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    visit.head.query(&[]).finish()?;
    let settings = visit.api.services().cluster.settings(&visit.caller).await?;
    let may_change = visit.is_admin();
    let content = html! {
        h1 { "Settings" }
        p.muted { "Changes apply to all nodes at once. The configuration file sets these values only at the cluster's \
            first start." }
        section.settings { @for setting in &settings { (row(setting, may_change && !is_fixed(&setting.name))) } }
    };
    Ok(visit.page("Settings", "/settings", &content))
}

fn row(setting: &Setting, may_change: bool) -> Markup {
    let name = setting.name.as_str();
    let help = format!("help-{name}");
    html! {
        div.setting id={ "setting-" (name) } {
            div {
                h2 { code { (name) } }
                p id=(help) { (setting.description) "." }
            }
            div {
                @if may_change {
                    form.inline id={ "change-" (name) } method="post" action="/settings" {
                        input name=(name) aria-label=(name) aria-describedby=(help) value=(setting.value)
                            placeholder=(setting.default_value);
                        (original_value(name, &setting.value))
                        button { "Save" }
                    }
                } @else { p { b { (setting.value) } } }
                p.muted {
                    "Default: " (setting.default_value) ". "
                    @if may_change { "Allowed: " (setting.allowed) "." }
                    @if is_fixed(name) { "Cannot be changed after the cluster is created." }
                }
                @if setting.differs_from_file() {
                    p.differs { "The file of this node says " (setting.file) "." }
                }
            }
        }
    }
}

/// Changes settings. An empty value restores the default.
pub(super) async fn change(
    visit: Visit,
    Form(fields): Form<Vec<(String, String)>>,
) -> Result<Response, Problem> {
    let changes = edited_fields(fields).into_iter();
    let changes =
        changes.map(|(name, value)| (name, Some(value).filter(|value| !value.is_empty())));
    let changes: Vec<_> = changes.collect();
    let services = visit.api.services();
    services
        .cluster
        .change_settings(&visit.caller, &changes)
        .await?;
    Ok(redirect_to("/settings"))
}
