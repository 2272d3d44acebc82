//! Results that are read while their statement runs.

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use futures::future::join_all;
use libra_tests::harness::{Api, State};
use reqwest::Method;
use reqwest::header::ACCEPT;
use tokio::time::timeout;

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, session_and_victim, session_owned_by, sql, stub,
    succeeded, three_nodes, until_running,
};

const FORMS: [&str; 3] = [
    "text/csv",
    "application/x-ndjson",
    "application/vnd.apache.arrow.stream",
];

/// Download of a result while its statement runs.
struct GrowingResult {
    response: reqwest::Response,
    read: Vec<u8>,
}

impl GrowingResult {
    async fn begin(api: &Api, job: &str, form: &str) -> Result<Self> {
        let path = format!("statements/{job}/result?follow=true");
        let request = api.request(Method::GET, &path).header(ACCEPT, form);
        let response = request.send().await?.error_for_status()?;
        let read = Vec::new();
        Ok(Self { response, read })
    }

    async fn chunk(&mut self) -> Result<Option<Bytes>> {
        let chunk = timeout(TIME_LIMIT, self.response.chunk()).await??;
        self.read.extend(chunk.iter().flatten());
        Ok(chunk)
    }

    async fn rest(mut self) -> Result<Vec<u8>> {
        while self.chunk().await?.is_some() {}
        Ok(self.read)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_streams_rows_before_the_statement_ends() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).start().await?;
    let slow = sql("rows=50 batch_rows=10 batch_delay_ms=1000");
    let submitted = cluster.api(1)?.submit("default", &slow).await?;
    let job = submitted.job_id.as_str();
    let mut growing = Vec::new();
    for id in cluster.ids() {
        for form in FORMS {
            growing.push((
                form,
                GrowingResult::begin(cluster.api(id)?, job, form).await?,
            ));
        }
    }
    for (form, download) in &mut growing {
        ensure!(download.chunk().await?.is_some(), "{form}: no rows");
    }
    let state = cluster.api(1)?.statement(job).await?.state;
    ensure!(
        state == State::Running,
        "the first rows came when it was {state:?}"
    );
    for (form, download) in growing {
        let whole = cluster.api(2)?.ended(job, TIME_LIMIT).await?;
        succeeded(&whole)?;
        let later = cluster
            .api(3)?
            .get_as(&format!("statements/{job}/result"), form)
            .await?;
        ensure!(
            download.rest().await? == later.expect(&[200])?.body,
            "{form}"
        );
    }
    nothing_ran_twice(&stub).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_continues_after_the_owner_dies() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(9).start().await?;
    let (session, owner) = session_and_victim(&cluster, Role::Owner).await?;
    let slow = sql("rows=4000 row_bytes=500 batch_rows=400 batch_delay_ms=400");
    let reader = cluster.others(owner)[0];
    let submitted = cluster.api(reader)?.submit(&session, &slow).await?;
    let job = submitted.job_id.as_str();
    until_running(&stub, &submitted).await?;
    let api = cluster.api(reader)?.clone();
    let growing = FORMS.map(|form| GrowingResult::begin(&api, job, form));
    let mut growing = join_all(growing)
        .await
        .into_iter()
        .collect::<Result<Vec<_>>>()?;
    for download in &mut growing {
        download.chunk().await?.context("no rows")?;
    }
    cluster.kill9(owner)?;
    for (form, download) in FORMS.into_iter().zip(growing) {
        let all = download.rest().await.context(form)?;
        let later = api
            .get_as(&format!("statements/{job}/result"), form)
            .await?;
        ensure!(all == later.expect(&[200])?.body, "{form}: other bytes");
    }
    nothing_ran_twice(&stub).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_is_aborted_when_its_statement_fails() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(9).start().await?;
    let session = session_owned_by(&cluster, 1).await?;
    let check = async |id: u64, form: &str| {
        let failing = sql("rows=60 batch_rows=10 batch_delay_ms=700 error=DIVIDE_BY_ZERO");
        let submitted = cluster.api(id)?.submit(&session, &failing).await?;
        let mut growing = GrowingResult::begin(cluster.api(id)?, &submitted.job_id, form).await?;
        growing.chunk().await?.context("no rows")?;
        ensure!(growing.rest().await.is_err(), "{form}: it looks whole");
        let path = format!("statements/{}/result?follow=true", submitted.job_id);
        let again = cluster.api(id)?.get_as(&path, form).await?;
        ensure!(again.status == 409, "{}", again.text());
        anyhow::Ok(())
    };
    tokio::try_join!(check(1, FORMS[0]), check(2, FORMS[2]))?;
    Ok(())
}
