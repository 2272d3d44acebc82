//! Gives a new node a past, by restoring a backup with generated records.

use anyhow::Result;
use futures::stream;
use libra_proto::admin::admin_client::AdminClient;
use libra_proto::admin::{
    BackupRequest, RestoreRequest, RestoreStart, backup_response, restore_request,
};
use libra_proto::backup::{BackupReader, Part, Writer};
use libra_proto::registry::SnapshotRecord;
use libra_proto::registry::snapshot_record::Entity;
use tonic::Request;
use tonic::transport::Endpoint;

use super::libra::Libra;

const RECORDS_PER_MESSAGE: usize = 1_000;

/// Adds `records` to a node that has run nothing yet. Its next statement gets the number after `last_job`. `token` is an
/// administrator's, if the node asks for one.
///
/// # Errors
/// If the node refuses the backup or the restore.
pub async fn restore_past(
    node: &Libra,
    token: Option<&str>,
    last_job: u64,
    records: impl Iterator<Item = Entity> + Send + 'static,
) -> Result<()> {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", node.grpc()))?;
    let mut admin = AdminClient::new(endpoint.connect().await?);
    let mut parts = admin
        .backup(admin_request(BackupRequest::default(), token)?)
        .await?
        .into_inner();
    let mut file = Vec::new();
    while let Some(response) = parts.message().await? {
        if let Some(backup_response::Part::Data(data)) = response.part {
            file.extend_from_slice(&data);
        }
    }
    let start = restore_request::Part::Start(RestoreStart::default());
    let data = with_records(file, last_job, records)?
        .map(|bytes| restore_request::Part::Data(bytes.into()));
    let requests = [start]
        .into_iter()
        .chain(data)
        .map(|part| RestoreRequest { part: Some(part) });
    admin
        .restore(admin_request(stream::iter(requests), token)?)
        .await?;
    Ok(())
}

/// A request for the admin API, with a token if there is one.
///
/// # Errors
/// If the token is no valid header.
pub fn admin_request<T>(message: T, token: Option<&str>) -> Result<Request<T>> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        request
            .metadata_mut()
            .insert("authorization", format!("Bearer {token}").parse()?);
    }
    Ok(request)
}

/// Adds records to a backup, and returns it in parts.
fn with_records(
    file: Vec<u8>,
    last_job: u64,
    mut records: impl Iterator<Item = Entity>,
) -> Result<impl Iterator<Item = Vec<u8>>> {
    let mut reader = BackupReader::default();
    let parts = reader.push(&file)?;
    let state_hash = reader.finish()?.trailer.state_hash;
    let (mut writer, mut bytes) = (Writer::default(), Vec::new());
    for part in parts {
        match part {
            Part::Header(header) => bytes.extend(writer.begin(header)),
            Part::Record(mut record) => {
                if let Some(Entity::Header(header)) = &mut record.entity {
                    header.next_job = last_job + 1;
                }
                bytes.extend(writer.record(&record));
            }
        }
    }
    let mut is_over = false;
    let added = std::iter::from_fn(move || {
        let mut part = Vec::new();
        for entity in records.by_ref().take(RECORDS_PER_MESSAGE).map(Some) {
            part.extend(writer.record(&SnapshotRecord { entity }));
        }
        if part.is_empty() && !std::mem::replace(&mut is_over, true) {
            part = writer.end(state_hash);
        }
        (!part.is_empty()).then_some(part)
    });
    Ok([bytes].into_iter().chain(added))
}
