//! Measures the download rate of a large result through the coordinator, with a client that only
//! counts bytes.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::super::large::max_rows;
use super::super::report::{Goal, Report};
use super::super::sides::order;
use super::client::Session;
use super::{Options, Sides};

/// Minimum rate compared with a direct connection to Spark.
const MIN_BANDWIDTH: Goal = Goal::AtLeast(0.8);
/// Number of warm-up runs on each side, because Spark compiles its code at first.
const WARM_UPS: usize = 5;

/// A query that returns only numbers, Spark's cheapest rows. With more expensive ones, Spark would
/// hide the cost of the coordinator.
pub(super) fn query(megabytes: u32) -> String {
    let (rows, parts) = (max_rows(megabytes), megabytes.div_ceil(25));
    format!("SELECT id, id + 1 AS b, id + 2 AS c, id + 3 AS d FROM range(0, {rows}, 1, {parts})")
}

pub(super) async fn measure(sides: &Sides, options: &Options, report: &mut Report) -> Result<()> {
    if options.downloads == 0 {
        return Ok(());
    }
    let (direct, libra) = (
        Session::open(&sides.direct).await?,
        Session::open(&sides.libra).await?,
    );
    let sql = query(options.megabytes);
    for _ in 0..WARM_UPS {
        direct.run(&sql, Duration::ZERO).await?;
        libra.run(&sql, Duration::ZERO).await?;
    }
    let measure = format!("{} MB, only counted", options.megabytes);
    let cpu = format!("{measure}, processor time of coordinators");
    for turn in 0..options.downloads {
        for side in order(turn) {
            let session = if side == "direct" { &direct } else { &libra };
            let (begun, used) = (Instant::now(), sides.processor_time()?);
            let taken = session.run(&sql, Duration::ZERO).await?.taken;
            let seconds = begun.elapsed().as_secs_f64();
            ensure!(taken.rows == max_rows(options.megabytes), "{taken:?}");
            #[expect(clippy::cast_precision_loss, reason = "far less than 2^52 bytes")]
            let megabytes = taken.bytes as f64 / 1e6;
            report.row(&measure, turn, side, megabytes / seconds, "MB/s");
            if side == "libra" {
                let used = sides.processor_time()? - used;
                report.row(&cpu, turn, side, used * 1e3, "ms");
            }
        }
    }
    report.medians(&cpu, &["libra"], "ms");
    report.compare(&measure, "MB/s", Some(MIN_BANDWIDTH));
    Ok(())
}
