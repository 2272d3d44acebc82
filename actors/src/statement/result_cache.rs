//! The runner's part in the result cache. The plug-in computes keys, and the registry decides who gets a result.

use libra_proto::registry::{CacheReport, ReportCacheLookup, command};

use super::runner::{Outcome, Runner};
use crate::failpoint;
use crate::lease::Owner;
use crate::ports::ResultPart;
use crate::spark::poison::is_skipped;
use crate::spark::{Body, EndPart, EndQuestions, Response};

impl Runner {
    /// Whether the response says that the plug-in has skipped the query. Such a response is never stored, so a later
    /// owner receives it from Spark too.
    pub(super) fn is_skip(&self, response: &Response) -> bool {
        self.statement.may_be_skipped()
            && matches!(&response.body, Body::Result(ResultPart::Schema(schema)) if is_skipped(&self.statement.operation_id, schema))
    }

    /// Commits that the query was skipped, and releases its operation.
    pub(super) async fn report_skip(&self) -> Outcome {
        // Ask the plug-in for the key: the response could be forged, because users choose column names. Without a key,
        // the query runs.
        let (user, operation) = (&self.statement.user, &self.statement.operation_id);
        let questions = EndQuestions::new(user, operation, vec![EndPart::Cache]);
        let report = self.spark.end_report(questions).await.cache();
        let mut unreadable_job = 0;
        if let Some((job, manifest)) = self
            .ports
            .registry
            .cached_result(&self.statement, &report.key)
            && !self.ports.results.can_read(job, &manifest).await
        {
            unreadable_job = job.0;
        }
        failpoint::hit("skipped-not-committed");
        let report = CacheReport {
            is_skipped: true,
            ..report
        };
        if self.commit_report(report, unreadable_job).await != Outcome::Ended {
            return Outcome::NotOurs;
        }
        if self.fence.pass().await == Owner::This {
            self.release().await;
        }
        Outcome::Skipped
    }

    /// Reports that the result is too large to cache, so that equal queries that wait for it run at once. Otherwise
    /// they would wait until a client has read all rows of this query.
    pub(super) async fn report_too_large(&self) {
        if self.statement.active_lookup().is_some() {
            let report =
                CacheReport::refused("its result is larger than results.max-rows or max-bytes");
            self.commit_report(report, 0).await;
        }
    }

    async fn commit_report(&self, report: CacheReport, unreadable_job: u64) -> Outcome {
        let command = ReportCacheLookup {
            job: self.statement.job,
            epoch: self.epoch.0,
            operation_id: self.statement.operation_id.clone(),
            report: Some(report),
            unreadable_job,
        };
        self.commit(command::Kind::ReportCacheLookup(command), None)
            .await
    }
}
