//! Metrics of the disk with the data directory, and of the version that runs.

use std::path::Path;

use super::scrape::Scrape;

pub(super) fn collect(scrape: &mut Scrape, data_dir: &Path) {
    scrape
        .gauge(
            "libra_build_info",
            "Always 1; the label says which version runs",
        )
        .label("version", env!("CARGO_PKG_VERSION"))
        .set(true);
    if let Ok(stat) = rustix::fs::statvfs(data_dir) {
        scrape
            .gauge(
                "libra_disk_free_bytes",
                "Free bytes of the file system that holds the data directory",
            )
            .set(stat.f_bavail.saturating_mul(stat.f_frsize));
        scrape
            .gauge(
                "libra_disk_total_bytes",
                "Total size of the file system that holds the data directory",
            )
            .set(stat.f_blocks.saturating_mul(stat.f_frsize));
    }
}
