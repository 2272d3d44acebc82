//! `libra usage`: shows what statements have consumed in Spark, by user, group, pool or tag.

use std::time::Duration;

use chrono::{DateTime, Utc};
use libra_api::{UsageList, UsageSum};
use serde::Serialize;

use super::arguments::{UsageArguments, UsageBy};
use super::output::{Cell, Fields, Page, Printable, Sink, bytes};
use super::report::Failure;
use super::rest::{Reader, ShowError};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize)]
#[serde(transparent)]
struct Report {
    list: UsageList,
    #[serde(skip)]
    by: UsageBy,
}

/// Runs `libra usage`.
pub(super) async fn usage(arguments: UsageArguments) -> Result<(), Failure> {
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let by = match arguments.by {
        UsageBy::User => "user",
        UsageBy::Group => "group",
        UsageBy::Pool => "pool",
        UsageBy::PoolAndUser => "pool,user",
        UsageBy::Tag => "tag",
    };
    let mut path = format!("usage?by={by}");
    for (name, day) in [("since", arguments.since), ("until", arguments.until)] {
        path.extend(day.map(|day| format!("&{name}={day}")));
    }
    let reader = Reader::new(&coordinators, &credential, REQUEST_TIMEOUT)?;
    let report = Report {
        list: reader.get(&path).await?,
        by: arguments.by,
    };
    Ok(Sink::new(arguments.output).show::<ShowError>(&report)?)
}

impl Printable for Report {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let sums = self.list.usage.iter();
        Page::default().grid("no statements", sums.map(|sum| row(self.by, sum)))
    }
}

fn row(by: UsageBy, sum: &UsageSum) -> Fields {
    let usage = &sum.usage;
    let title = match by {
        UsageBy::User => "USER",
        UsageBy::Group => "GROUP",
        UsageBy::Pool | UsageBy::PoolAndUser => "POOL",
        UsageBy::Tag => "TAG",
    };
    let mut fields = vec![(title, Cell::text(sum.pool.as_ref().unwrap_or(&sum.name)))];
    fields.extend(sum.user.as_ref().map(|it| ("USER", Cell::text(it))));
    fields.extend([
        ("STATEMENTS", Cell::number(sum.statements)),
        (
            "CORE SECONDS",
            Cell::number(format!("{:.1}", usage.core_seconds)),
        ),
        ("READ", Cell::number(bytes(usage.read_bytes))),
        ("WRITTEN", Cell::number(bytes(usage.written_bytes))),
        (
            "FILES WRITTEN",
            Cell::number(usage.written_files).optional(),
        ),
        (
            "SHUFFLED",
            Cell::number(bytes(usage.shuffle_bytes)).optional(),
        ),
        ("SPILLED", Cell::number(bytes(usage.spill_bytes)).optional()),
        ("TASKS", Cell::number(usage.tasks).optional()),
        ("FAILED", Cell::number(usage.failed_tasks).optional()),
        ("CACHE HITS", Cell::number(sum.cache_hits).optional()),
    ]);
    fields
}

#[cfg(test)]
mod tests {
    use libra_api::Usage;

    use super::*;
    use crate::output::{OutputFormat, TextStyle, render};

    #[test]
    fn usage_by_tag_is_rendered_as_a_table_and_as_json() {
        let usage = Usage {
            core_seconds: 412.5,
            read_bytes: 1 << 30,
            written_bytes: 0,
            written_files: 3,
            shuffle_bytes: 1_536,
            spill_bytes: 0,
            tasks: 640,
            failed_tasks: 1,
            core_wait_seconds: 0.0,
            preempted_tasks: 0,
            preempted_core_seconds: 0.0,
        };
        let sum = UsageSum {
            name: "nightly".to_owned(),
            pool: None,
            user: None,
            statements: 17,
            cache_hits: 9,
            saved_core_seconds: 30.0,
            usage,
        };
        let report = Report {
            list: UsageList { usage: vec![sum] },
            by: UsageBy::Tag,
        };
        let style = TextStyle {
            columns: None,
            rows: None,
            colours: false,
        };
        let shown = |format| render(&report, format, style, true, Utc::now()).unwrap();
        let expected = "\
TAG      STATEMENTS  CORE SECONDS     READ  WRITTEN  FILES WRITTEN  SHUFFLED  SPILLED  TASKS  FAILED  CACHE HITS
nightly          17         412.5  1.0 GiB      0 B              3   1.5 KiB      0 B    640       1           9";
        assert_eq!(shown(OutputFormat::Table), expected);
        let json = shown(OutputFormat::Json);
        assert!(
            json.starts_with(r#"{"usage":[{"name":"nightly","statements":17,"coreSeconds":412.5"#)
        );
    }
}
