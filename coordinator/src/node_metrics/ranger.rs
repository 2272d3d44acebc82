//! Metrics of the copy of Ranger's policies. They come from the registry, so all nodes have the same values.

use libra_service::BackgroundService;

use super::scrape::Scrape;

pub(super) fn collect(scrape: &mut Scrape, service: &BackgroundService) {
    let now_ms = service.now_ms();
    let age_ms = service
        .view(|it| it.ranger_status(now_ms))
        .map(|it| it.age_ms);
    let help = "Time since the last successful Ranger poll (may be up to 60 s too high); 0 if Libra has no copy of \
         the policies";
    scrape
        .gauge("libra_ranger_poll_age_seconds", help)
        .set(age_ms.flatten().unwrap_or_default() / 1_000);
    let help = "1 while Ranger is on, but Libra has no copy of its policies";
    scrape
        .gauge("libra_ranger_copy_missing", help)
        .set(age_ms == Some(None));
}
