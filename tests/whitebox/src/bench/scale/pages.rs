//! Measures the pages of the console and the searches of the REST API.

use std::time::Instant;

use anyhow::Result;
use libra_tests::figures::quantile;
use libra_tests::harness::Api;

use crate::bench::report::{Goal, Report};

const MAX_MS: Goal = Goal::AtMost(1_000.0);
/// `user-0` has 4 % of all statements, and a fifth has the tag `dbt`. Filters that match nothing read the most.
const SEARCHES: &str = "
    after=job-5000 session=open-0 user=user-300 user=nobody user=user-300&state=failed user=user-0&state=cancelled
    state=failed state=cancelled pool=none until=2021-01-01 pool=interactive&longer-than-ms=20000 longer-than-ms=100000
    tag=dbt tag=none tag=dbt&state=cancelled tag=dbt&user=user-300 table=orders_eu table=none table=orders_eu&tag=dbt:stock
    text=orders_2024 text=999999 text=no+such+text text=zq text=e&user=user-9000 text=select&pool=none
    text=select&user=user-300 text=ORDERS_2024+where&state=failed text=select+select";
const PAGES: &str = "
    / /?period=day /sessions /sessions/open-0 /batches /sql /pools /pools?change=default /servers /settings /users
    /users/user-0 /groups /tokens /privileges /privileges?user=user-0 /table?name=spark_catalog.shop.orders_eu
    /usage /usage?by=group /usage?by=pool /usage?by=tag /usage?since=2020-01-01 /usage?by=tag&since=2020-01-01
    /statements /statements/job-5000 /statements?show=faults /statements?show=waiting
    /statements?show=longest /statements?show=longest&tag=dbt /statements?show=longest&text=999999
    /statements?show=users /statements?show=users&pool=interactive /statements?show=users&tag=dbt
    /api/v1/sessions /api/v1/users /api/v1/usage /api/v1/cluster /actuator/prometheus";

/// Reads each page and makes each search `repeats` times, as an administrator.
pub(super) async fn measure(api: &Api, repeats: usize, report: &mut Report) -> Result<()> {
    let searches = SEARCHES.split_whitespace();
    let searches =
        searches.flat_map(|it| ["/api/v1", ""].map(|root| format!("{root}/statements?{it}")));
    for path in PAGES.split_whitespace().map(str::to_owned).chain(searches) {
        let accept = if path.starts_with("/a") {
            "*/*"
        } else {
            "text/html"
        };
        let (mut times, mut remark) = (Vec::new(), "");
        for _ in 0..repeats {
            let begun = Instant::now();
            let reply = api.get_as(&path, accept).await?;
            times.push(begun.elapsed().as_secs_f64() * 1e3);
            if reply
                .expect(&[200])?
                .text()
                .contains("stopped at its time limit")
            {
                remark = " (stopped at the time limit)";
            }
        }
        report.check(
            format!("{path}{remark}, p99"),
            quantile(&times, 0.99),
            "ms",
            MAX_MS,
        );
    }
    Ok(())
}
