//! Deletes the uploads of sessions that have ended while they were suspended, while this node is the leader.
//!
//! Only Spark can read the directory and the names of these files. So a server gets them as the state of a new Spark
//! session, and deletes them when this session is released.
//!
//! **Invariant:** uploads leave the registry before a server gets them. The plug-in counts references, so a second release
//! could delete the file of a clone. A failure leaves the files, and says so.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::ports::{Proposed, RegistryPort};
use libra_actors::spark::{Client, ClientOptions};
use libra_proto::registry::{Done, TakeUploads, applied, command};
use libra_raft::registry::Registry;
use uuid::Uuid;

use crate::{BackgroundService, RaftRegistry};

const INTERVAL: Duration = Duration::from_secs(2);

/// Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        rounds.next().await;
        let Some((server, take)) = registry.view(next_uploads) else {
            continue;
        };
        let address = service.options().servers.find(&server).ok();
        if let Some(client) = address.and_then(|it| Client::new(&it, options).ok())
            && let Err(error) = delete(&registry, &client, take).await
        {
            tracing::warn!(server, %error, "cannot delete the uploads of an ended session");
        }
    }
}

/// The uploads of one session, and a server of its group.
fn next_uploads(registry: &Registry) -> Option<(String, TakeUploads)> {
    let mut ready = registry
        .launched_servers()
        .filter(|it| it.takes_sessions() && it.warm);
    ready.find_map(|server| {
        let uploads = registry
            .server_group(server.group())?
            .released_uploads
            .first()?;
        Some((
            server.id.clone(),
            TakeUploads {
                server_group: server.group().to_owned(),
                uploads: Some(uploads.clone()),
            },
        ))
    })
}

async fn delete(
    registry: &RaftRegistry,
    client: &Client,
    take: TakeUploads,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let incarnation = client
        .open(&Uuid::new_v4().to_string(), &BTreeMap::new())
        .await?;
    let spark = client.session(&incarnation);
    let taken = registry
        .propose(command::Kind::TakeUploads(take.clone()))
        .await;
    if matches!(taken, Proposed::Applied(it) if it.result == Some(applied::Result::Done(Done { changed: true })))
    {
        spark
            .restore_state("", take.uploads.as_ref(), false, "")
            .await?;
    }
    Ok(spark.release_session().await?)
}
