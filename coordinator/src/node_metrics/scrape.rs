//! Metrics whose values are read when Prometheus asks for them.

use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};

/// The metrics of one response. Each scrape starts empty, so removed pools, servers and nodes leave no values behind.
#[derive(Default)]
pub(super) struct Scrape(pub(super) Vec<MetricFamily>);

/// One value of a metric. Prometheus' registry joins the values that have the same name.
#[must_use = "a sample needs a value"]
pub(super) struct Sample<'a> {
    scrape: &'a mut Scrape,
    family: MetricFamily,
    labels: Vec<LabelPair>,
}

impl Scrape {
    pub(super) fn gauge(&mut self, name: &str, help: &str) -> Sample<'_> {
        Sample {
            scrape: self,
            family: family(name, help, MetricType::GAUGE),
            labels: Vec::new(),
        }
    }

    /// Adds the `total` that another part of the node has counted.
    pub(super) fn counter(&mut self, name: &str, help: &str, total: u64) {
        let mut counter = Counter::default();
        counter.set_value(total as f64);
        let mut metric = Metric::default();
        metric.set_counter(counter);
        let mut family = family(name, help, MetricType::COUNTER);
        family.set_metric(vec![metric]);
        self.0.push(family);
    }
}

impl Sample<'_> {
    pub(super) fn label(mut self, name: &str, value: impl ToString) -> Self {
        let mut label = LabelPair::default();
        label.set_name(name.to_owned());
        label.set_value(value.to_string());
        self.labels.push(label);
        self
    }

    /// Sets a whole number, with reduced precision above 2^53. `true` is 1.
    pub(super) fn set(self, value: impl Into<u64>) {
        self.set_float(value.into() as f64);
    }

    pub(super) fn set_float(mut self, value: f64) {
        let mut gauge = Gauge::default();
        gauge.set_value(value);
        let mut metric = Metric::from_label(self.labels);
        metric.set_gauge(gauge);
        self.family.set_metric(vec![metric]);
        self.scrape.0.push(self.family);
    }
}

pub(super) fn family(name: &str, help: &str, kind: MetricType) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    family.set_help(help.to_owned());
    family.set_field_type(kind);
    family
}
