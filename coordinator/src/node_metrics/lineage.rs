//! Metrics of the runs for OpenLineage. They come from the registry, so all nodes have the same values.

use libra_service::BackgroundService;

use super::scrape::Scrape;

pub(super) fn collect(scrape: &mut Scrape, service: &BackgroundService) {
    let (is_on, progress) = service.view(|it| (it.has_lineage(), it.lineage().clone()));
    let help = "Runs waiting to be sent to the lineage receiver";
    scrape
        .gauge("libra_lineage_unsent_runs", help)
        .set(if is_on { progress.unsent() } else { 0 });
    let help = "1 while the leader cannot deliver a run to the lineage receiver";
    scrape
        .gauge("libra_lineage_failing", help)
        .set(is_on && !progress.problem.is_empty());
    scrape.counter(
        "libra_lineage_dropped_runs_total",
        "Lineage runs that were removed from the history before they were sent",
        progress.dropped,
    );
    scrape.counter(
        "libra_lineage_rejected_runs_total",
        "Runs that the lineage receiver rejected permanently",
        progress.rejected,
    );
}
