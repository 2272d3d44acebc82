//! Metrics of the disk with the data directory, and of the version that runs.

use std::path::PathBuf;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, GaugeVec};

use super::gauges::{Gauges, set};

pub(super) struct InstallationMetrics {
    data_dir: PathBuf,
    gauges: Gauges,
    disk_free: Gauge,
    disk_total: Gauge,
    build: GaugeVec,
}

impl InstallationMetrics {
    pub(super) fn new(data_dir: PathBuf) -> Result<Self, prometheus::Error> {
        let mut gauges = Gauges::default();
        Ok(Self {
            data_dir,
            disk_free: gauges.one(
                "libra_disk_free_bytes",
                "Free bytes of the file system that holds the data directory",
            )?,
            disk_total: gauges.one(
                "libra_disk_total_bytes",
                "Bytes of the file system that holds the data directory",
            )?,
            build: gauges.by(
                &["version"],
                "libra_build_info",
                "Always 1; the label says which version runs",
            )?,
            gauges,
        })
    }

    fn refresh(&self) {
        let version = env!("CARGO_PKG_VERSION");
        set(&self.build.with_label_values(&[version]), 1);
        if let Ok(stat) = rustix::fs::statvfs(&self.data_dir) {
            set(&self.disk_free, stat.f_bavail.saturating_mul(stat.f_frsize));
            let total = stat.f_blocks.saturating_mul(stat.f_frsize);
            set(&self.disk_total, total);
        }
    }
}

impl Collector for InstallationMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.refresh();
        self.gauges.collect()
    }
}
