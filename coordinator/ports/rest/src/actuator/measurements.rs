//! Metrics in Spring's format, created from the Prometheus metrics.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::{Path, State};
use axum::response::Response;
use libra_service::ErrorCode;
use prometheus::proto::{Metric, MetricFamily, MetricType};
use serde::Serialize;

use super::{JsonRequest, RequestCredentials, may_measure};
use crate::Api;
use crate::layers::stale::mark_stale;
use crate::problem::Problem;

/// The names of all metrics.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(crate) struct MetricNames {
    /// The names, in alphabetical order.
    #[schema(example = json!(["libra.jobs.concurrent", "libra.sessions.active"]))]
    names: BTreeSet<String>,
}

/// One metric, summed over all tags.
#[derive(Debug, PartialEq, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Metric)]
pub(crate) struct MetricView {
    /// Its name.
    #[schema(example = "libra.sessions.active")]
    name: String,
    /// What it measures.
    description: String,
    /// Its unit, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    base_unit: Option<&'static str>,
    /// Its values.
    measurements: Vec<MeasurementView>,
    /// Its tags.
    available_tags: Vec<TagView>,
}

/// One value.
#[derive(Debug, PartialEq, Serialize, utoipa::ToSchema)]
#[schema(as = Measurement)]
pub(crate) struct MeasurementView {
    /// `VALUE`, `COUNT` or `TOTAL_TIME`.
    #[schema(example = "VALUE")]
    statistic: &'static str,
    /// The value.
    value: f64,
}

/// One tag.
#[derive(Debug, PartialEq, Serialize, utoipa::ToSchema)]
#[schema(as = Tag)]
pub(crate) struct TagView {
    /// Its name.
    tag: String,
    /// The values it has.
    values: BTreeSet<String>,
}

pub(super) fn families(api: &Api) -> Vec<MetricFamily> {
    api.metrics().refresh(api.services().cluster.node_load());
    api.metrics().registry().gather()
}

/// The names of all metrics.
#[utoipa::path(get, path = "/actuator/metrics", operation_id = "listMetrics", tag = "actuator", responses(
    (status = 200, description = "The names of all metrics", body = MetricNames)
))]
pub(crate) async fn metric_names(
    State(api): State<Api>,
    credentials: RequestCredentials,
    _: JsonRequest,
) -> Result<Response, Problem> {
    may_measure(&api, &credentials).await?;
    let names = families(&api).iter().map(dotted).collect();
    let response = Json(MetricNames { names });
    Ok(mark_stale(&api, response))
}

/// One metric of this node.
#[utoipa::path(get, path = "/actuator/metrics/{name}", operation_id = "getMetric", tag = "actuator",
    params(("name" = String, Path, description = "Its name", example = "libra.sessions.active")),
    responses(
        (status = 200, description = "The metric", body = MetricView),
        (status = 404, description = "No such metric")
    ))]
pub(crate) async fn metric(
    State(api): State<Api>,
    credentials: RequestCredentials,
    Path(name): Path<String>,
    _: JsonRequest,
) -> Result<Response, Problem> {
    may_measure(&api, &credentials).await?;
    let families = families(&api);
    let found = families.iter().find(|family| dotted(family) == name);
    let found = found.ok_or_else(|| {
        let detail = format!("there is no metric `{name}`; /actuator/metrics lists them");
        Problem::new(ErrorCode::MetricNotFound, detail)
    })?;
    Ok(mark_stale(&api, Json(view(found))))
}

/// The name of a metric in Spring's format: with dots, and without Prometheus suffixes.
fn dotted(family: &MetricFamily) -> String {
    let name = family.name();
    let name = name.strip_suffix("_total").unwrap_or(name);
    let name = name.strip_suffix("_seconds").unwrap_or(name);
    name.replace('_', ".")
}

fn view(family: &MetricFamily) -> MetricView {
    let metrics = family.get_metric();
    let sum = |value: fn(&Metric) -> f64| metrics.iter().map(value).sum::<f64>();
    let measurement = |statistic, value| MeasurementView { statistic, value };
    let measurements = match family.get_field_type() {
        MetricType::COUNTER => vec![measurement("COUNT", sum(|m| m.get_counter().get_value()))],
        MetricType::GAUGE => vec![measurement("VALUE", sum(|m| m.get_gauge().get_value()))],
        MetricType::HISTOGRAM => {
            let samples = sum(|m| m.get_histogram().get_sample_count() as f64);
            let time = sum(|m| m.get_histogram().get_sample_sum());
            vec![
                measurement("COUNT", samples),
                measurement("TOTAL_TIME", time),
            ]
        }
        MetricType::SUMMARY | MetricType::UNTYPED => Vec::new(),
    };
    MetricView {
        name: dotted(family),
        description: family.help().to_owned(),
        base_unit: family.name().contains("_seconds").then_some("seconds"),
        measurements,
        available_tags: tags(metrics),
    }
}

fn tags(metrics: &[Metric]) -> Vec<TagView> {
    let mut tags: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for label in metrics.iter().flat_map(Metric::get_label) {
        let values = tags.entry(label.name().to_owned()).or_default();
        values.insert(label.value().to_owned());
    }
    let view = |(tag, values)| TagView { tag, values };
    tags.into_iter().map(view).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::metrics::Metrics;

    fn found(metrics: &Metrics, name: &str) -> MetricView {
        let families = metrics.registry().gather();
        view(families.iter().find(|f| dotted(f) == name).unwrap())
    }

    #[test]
    fn timers_are_reported_in_the_spring_actuator_format() {
        let metrics = Metrics::default();
        let get = http::Method::GET;
        metrics.record_request(&get, "/a", 200, Duration::from_millis(500));
        metrics.record_request(&get, "/b", 404, Duration::from_millis(250));
        let requests = found(&metrics, "http.server.requests");
        let statistics: Vec<_> = requests
            .measurements
            .iter()
            .map(|m| (m.statistic, m.value))
            .collect();
        assert_eq!(statistics, [("COUNT", 2.0), ("TOTAL_TIME", 0.75)]);
        let tags: Vec<_> = requests
            .available_tags
            .iter()
            .map(|t| t.tag.as_str())
            .collect();
        assert_eq!(tags, ["method", "status", "uri"]);
    }
}
