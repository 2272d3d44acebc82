//! `/privileges` and `/policies`: who may do what with tables in Spark.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use libra_api::{Granted, PolicyList, PrivilegeRequest, PrivilegesOfUser};
use libra_proto::admin::ListGrantsResponse;
use libra_proto::registry::GrantChange;
use libra_proto::types::{Naming, UserName};
use libra_service::{ALL, GrantFilter, GrantOutcome, PrivilegeQuestion, parse_grants};

use super::message::respond;
use super::{Head, with_warnings};
use crate::Api;
use crate::extract::{JsonBody, OptionalJsonBody};
use crate::problem::Problem;

/// Lists the granted privileges. Users see their own, and those on objects for which they have the privilege `OWN`.
#[utoipa::path(get, path = "/api/v1/privileges", operation_id = "listPrivileges", tag = "privileges",
    params(
        ("user" = Option<String>, Query, example = "bob", description =
            "Only this user's privileges, including privileges granted to the user's groups or to everyone"),
        ("object" = Option<String>, Query, example = "spark_catalog.sales.orders", description =
            "Only the privileges on this object, including privileges on its parent schema, catalog or directory"),
        ("missing" = Option<bool>, Query, description =
            "List the privileges that statements needed and that are still not granted. Libra records them while `authorization` \
             is `report` or `on`"),
    ),
    responses((status = 200, description = "The grants", body = ListGrantsResponse)))]
pub(crate) async fn list(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let mut query = head.query(&["user", "object", "missing"]);
    let missing = query.flag("missing");
    let [user, object] = ["user", "object"].map(|name| query.non_empty_text(name));
    query.finish()?;
    let caller = head.caller(&api);
    let filter = GrantFilter {
        missing,
        user: user.as_deref(),
        object: object.as_deref().map(|it| (it, Naming::Full)),
    };
    let grants = api.services().privileges.grants(&caller, filter).await?;
    let grants = grants.into_iter().map(|it| it.view(Naming::Full)).collect();
    Ok(respond(ListGrantsResponse { grants }))
}

/// Says what a user may do, and why. `SHOW GRANTS FOR USER` gives the same reasons.
#[utoipa::path(get, path = "/api/v1/privileges/reasons", operation_id = "explainPrivileges", tag = "privileges",
    params(
        ("user" = Option<String>, Query, example = "bob", description =
            "The user to check; the caller by default. Admins and viewers may check any user. An owner may check \
             any user's privileges on the owner's objects"),
        ("object" = Option<String>, Query, example = "spark_catalog.sales.orders", description =
            "Only privileges on this object. By default all objects: Spark then searches every catalog for objects \
             that the user owns"),
        ("privilege" = Option<String>, Query, example = "SELECT", description =
            "Only the reasons for this privilege on the object. The response then includes `allowed`"),
    ),
    responses((status = 200, description = "The reasons", body = PrivilegesOfUser)))]
pub(crate) async fn reasons(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let [user, object, privilege] = filters(&head, ["user", "object", "privilege"])?;
    let caller = head.caller(&api);
    let question = PrivilegeQuestion {
        user: user.as_deref().unwrap_or(caller.user().as_str()),
        privilege: privilege.as_deref(),
        object: object.as_deref(),
        skips_search: false,
    };
    Ok(Json(
        api.services()
            .privileges
            .privileges_of_user(&caller, question)
            .await?,
    )
    .into_response())
}

/// Lists row filters, column masks and hidden columns. Users see those that name them, that they have written, or whose
/// table they own. The SQL statements `CREATE POLICY` and `DROP POLICY` change them.
#[utoipa::path(get, path = "/api/v1/policies", operation_id = "listPolicies", tag = "privileges",
    params(
        ("table" = Option<String>, Query, example = "spark_catalog.hr.pay", description =
            "Only the policies of this table, or of the tables in this schema or catalog"),
        ("user" = Option<String>, Query, example = "bob", description =
            "Only policies that apply to this user. Admins and viewers may ask about any user. Owners may too, for \
             their own tables"),
    ),
    responses((status = 200, description = "The policies", body = PolicyList)))]
pub(crate) async fn policies(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let mut query = head.query(&["table", "user"]);
    let table = query.non_empty_text("table");
    let user = query
        .parsed::<UserName>("user", "the name of a user")
        .map(String::from);
    query.finish()?;
    let (privileges, caller) = (&api.services().privileges, head.caller(&api));
    let list = privileges.policies(&caller, table.as_deref(), user.as_deref());
    Ok(Json(list.await?).into_response())
}

/// Reads a query that may have only these parameters, all of them texts.
fn filters<const N: usize>(head: &Head, names: [&str; N]) -> Result<[Option<String>; N], Problem> {
    let query = head.query(&names);
    let values = names.map(|name| query.non_empty_text(name));
    query.finish()?;
    Ok(values)
}

/// Grants a privilege. Statements that are submitted after the answer have it.
#[utoipa::path(post, path = "/api/v1/privileges", operation_id = "grantPrivilege", tag = "privileges",
    request_body = PrivilegeRequest,
    responses((status = 201, description = "Granted, now or earlier", body = Granted)))]
pub(crate) async fn grant(
    State(api): State<Api>,
    head: Head,
    body: JsonBody<PrivilegeRequest>,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let mut outcome = change(&api, &head, body.value, GrantChange::Grant).await?;
    let grant = outcome.grants.pop().unwrap_or_default();
    let privilege = if outcome.grants.is_empty() {
        grant.privilege().label()
    } else {
        ALL
    };
    let granted = Granted {
        privilege: privilege.to_owned(),
        object: grant.full_name(),
        to: grant.principal(),
        warnings: outcome.warnings,
    };
    Ok((StatusCode::CREATED, Json(granted)).into_response())
}

/// Revokes a privilege. Statements that are submitted after the answer lack it.
///
/// The three values can be in the body or in the query, because some clients send no body with DELETE.
#[utoipa::path(delete, path = "/api/v1/privileges", operation_id = "revokePrivilege", tag = "privileges",
    params(
        ("privilege" = Option<String>, Query, example = "SELECT", description = "As in the body"),
        ("object" = Option<String>, Query, example = "spark_catalog.sales.orders", description = "As in the body"),
        ("to" = Option<String>, Query, example = "user:bob", description = "As in the body"),
    ),
    request_body = Option<PrivilegeRequest>,
    responses(
        (status = 204, description = "Revoked, or the user did not have the privilege",
            headers(("Libra-Warning" = String, description = "Sent if the grant did not exist, or if the user still \
                has the privilege"))),
        (status = 409, description = "There is no such grant. The error says why the user still has the privilege, or \
            which name is unknown"),
    ))]
pub(crate) async fn revoke(
    State(api): State<Api>,
    head: Head,
    OptionalJsonBody(body): OptionalJsonBody<PrivilegeRequest>,
) -> Result<Response, Problem> {
    let query = head.query(&["privilege", "object", "to"]);
    let value = |name, in_body| query.text(name).unwrap_or(in_body);
    let request = PrivilegeRequest {
        privilege: value("privilege", body.value.privilege),
        object: value("object", body.value.object),
        to: value("to", body.value.to),
    };
    query.finish()?;
    let outcome = change(&api, &head, request, GrantChange::Revoke).await?;
    Ok(with_warnings(StatusCode::NO_CONTENT, &outcome.warnings))
}

async fn change(
    api: &Api,
    head: &Head,
    request: PrivilegeRequest,
    change: GrantChange,
) -> Result<GrantOutcome, Problem> {
    let grants = parse_grants(
        &request.privilege,
        &request.object,
        &request.to,
        Naming::Full,
    )?;
    let caller = head.caller(api);
    let changing = api
        .services()
        .privileges
        .change_privileges(&caller, grants, change);
    Ok(changing.await?)
}
