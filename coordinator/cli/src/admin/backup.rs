//! `libra admin backup` and `restore`.
//!
//! **Invariant:** a backup file is either complete and durable, or it does not exist: the data is written to a
//! temporary file, which is checked, synced, and only then renamed.

use std::error::Error;
use std::fs::{File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::Args;
use futures::stream::{self, StreamExt as _};
use libra_proto::admin::{
    BackupDone, BackupHeader, BackupRequest, BackupResponse, RestoreRequest, RestoreResponse,
    RestoreStart, backup_response, restore_request,
};
use libra_proto::backup::{BackupReader, BackupSummary, MalformedBackup};
use libra_proto::json::rfc3339;
use serde::Serialize;
use tempfile::NamedTempFile;
use tokio::task::block_in_place;
use tokio::time::timeout;
use tokio_util::io::ReaderStream;
use tonic::Streaming;

use super::arguments::SureArguments;
use super::client::{Client, Effect, Stub};
use super::confirm::confirm;
use super::error::AdminError;
use crate::output::{Cell, Fields, Page, Printable, Sink, bytes, or_empty};

const BACKUP_ACTION: &str = "make a backup";
const RESTORE_ACTION: &str = "restore the backup";
/// Timeout of a restore, the same as on the server.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(600);
/// Number of bytes of a backup file that are read and sent at once.
const CHUNK_BYTES: usize = 256 << 10;
const TEMPORARY_PREFIX: &str = ".libra-backup-";
const POSSIBLY_BEHIND: &str = "This backup is possibly behind: it was read from a stopped node, and lacks the changes \
    that only other nodes have stored.";

/// Writes a backup of a stopped node's data directory to a file, and blocks meanwhile. `scratch` is an empty directory.
/// The program supplies this function, because only the server's crates can read a node's files.
pub type BackUpDirectory = fn(
    data_dir: &Path,
    scratch: &Path,
    request: BackupRequest,
    file: &File,
) -> Result<BackupDone, Box<dyn Error + Send + Sync>>;

#[derive(Debug, Args)]
pub(super) struct BackupArguments {
    /// The file to write.
    file: PathBuf,
    /// Replaces an existing file.
    #[arg(long)]
    force: bool,
    /// Leaves the tokens out. Otherwise the file has their hashes, users and groups, but no secrets.
    #[arg(long)]
    without_tokens: bool,
    /// Reads the data directory of a stopped coordinator, and calls no cluster. The backup is marked as possibly behind.
    #[arg(long, value_name = "DIRECTORY")]
    pub(super) data_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(super) struct RestoreArguments {
    /// A file written by `libra admin backup`.
    file: PathBuf,
    /// Allows a backup of a cluster with another name.
    #[arg(long)]
    other_cluster: bool,
    /// Only shows what the backup contains, and changes nothing.
    #[arg(long)]
    dry_run: bool,
    /// Leaves the backup's tokens out, so that all users need new ones.
    #[arg(long)]
    without_tokens: bool,
    #[command(flatten)]
    sure: SureArguments,
}

/// Writes a backup of the cluster's registry to a file.
pub(super) async fn backup(
    client: &mut Client,
    sink: &Sink,
    arguments: BackupArguments,
) -> Result<(), AdminError> {
    let mut temporary = arguments.temporary_file()?;
    let open = async |admin: &mut Stub, request| admin.backup(request).await;
    let stream = client
        .open(BACKUP_ACTION, arguments.request(), open)
        .await?;
    let done = receive(client, stream, &mut temporary, &arguments.file).await?;
    sink.show(&arguments.finish(temporary, done)?)
}

/// Writes a backup of a stopped node's data directory to a file.
pub(super) fn of_stopped_node(
    sink: &Sink,
    arguments: &BackupArguments,
    data_dir: &Path,
    back_up: BackUpDirectory,
) -> Result<(), AdminError> {
    let temporary = arguments.temporary_file()?;
    // Beside the backup, because the system's temporary directory is often small. The copies in it contain secrets.
    let scratch = tempfile::Builder::new()
        .prefix(TEMPORARY_PREFIX)
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(directory_of(&arguments.file))
        .map_err(AdminError::file("write", &arguments.file))?;
    let done = block_in_place(|| {
        back_up(
            data_dir,
            scratch.path(),
            arguments.request(),
            temporary.as_file(),
        )
    });
    let done = done.map_err(|source| AdminError::DataDirectory {
        path: data_dir.to_owned(),
        source,
    })?;
    sink.show(&arguments.finish(temporary, done)?)
}

impl BackupArguments {
    fn request(&self) -> BackupRequest {
        BackupRequest {
            without_tokens: self.without_tokens,
        }
    }

    fn temporary_file(&self) -> Result<NamedTempFile, AdminError> {
        // Checked first, because a backup of a large registry takes a while.
        if !self.force && self.file.exists() {
            let path = self.file.clone();
            return Err(AdminError::Exists { path });
        }
        temporary_file_for(&self.file)
    }

    /// Checks the written backup, and gives it its name.
    fn finish(&self, temporary: NamedTempFile, done: BackupDone) -> Result<BackupView, AdminError> {
        let path = self.file.clone();
        let summary = check(temporary.path(), &path)?;
        if (summary.bytes, summary.trailer.records) != (done.bytes, done.records) {
            let what = format!(
                "received {} bytes and {} records, but expected {} and {}",
                summary.bytes, summary.trailer.records, done.bytes, done.records
            );
            return Err(AdminError::Damaged { path, what });
        }
        persist(temporary, &path, self.force)?;
        let file = path.display().to_string();
        let backup = summary.header;
        Ok(BackupView { file, backup, done })
    }
}

/// Writes the received data into `temporary`. Returns the summary that the node sends at the end.
async fn receive(
    client: &Client,
    mut stream: Streaming<BackupResponse>,
    temporary: &mut NamedTempFile,
    path: &Path,
) -> Result<BackupDone, AdminError> {
    let damaged = |what: String| AdminError::Damaged {
        path: path.to_owned(),
        what,
    };
    let limit = client.timeout();
    loop {
        let response = timeout(limit, stream.message()).await;
        let silent = |_| damaged(format!("no data arrived for {} s", limit.as_secs()));
        let response = response.map_err(silent)?;
        let response = response.map_err(|status| AdminError::refused(BACKUP_ACTION, status))?;
        let too_early = || damaged("the node ended the transfer too early".to_owned());
        match response.ok_or_else(too_early)?.part {
            Some(backup_response::Part::Data(bytes)) => {
                temporary
                    .write_all(&bytes)
                    .map_err(AdminError::file("write", path))?;
            }
            Some(backup_response::Part::Done(done)) => return Ok(done),
            // `Info` is the header, which is also in the file. `None` is a part that only newer versions know.
            Some(backup_response::Part::Info(_)) | None => {}
        }
    }
}

fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(directory) if directory != Path::new("") => directory,
        Some(_) | None => Path::new("."),
    }
}

/// Creates a temporary file in the directory of `path`. The temporary file is deleted unless [`persist`] renames it.
fn temporary_file_for(path: &Path) -> Result<NamedTempFile, AdminError> {
    let mut builder = tempfile::Builder::new();
    let made = builder
        .prefix(TEMPORARY_PREFIX)
        .tempfile_in(directory_of(path));
    made.map_err(AdminError::file("write", path))
}

fn persist(temporary: NamedTempFile, path: &Path, replace: bool) -> Result<(), AdminError> {
    temporary
        .as_file()
        .sync_all()
        .map_err(AdminError::file("sync", path))?;
    let named = if replace {
        temporary.persist(path)
    } else {
        temporary.persist_noclobber(path)
    };
    named.map_err(|error| match error.error.kind() {
        io::ErrorKind::AlreadyExists => AdminError::Exists {
            path: path.to_owned(),
        },
        _ => AdminError::file("write", path)(error.error),
    })?;
    let directory = File::open(directory_of(path)).and_then(|directory| directory.sync_all());
    directory.map_err(AdminError::file("sync", path))
}

/// Checks a whole backup file, and returns its summary. Error messages call the file `name`, not `file`.
fn check(file: &Path, name: &Path) -> Result<BackupSummary, AdminError> {
    let unreadable = AdminError::file("read", name);
    let damaged = |error: MalformedBackup| {
        let (path, what) = (name.to_owned(), error.to_string());
        if matches!(error, MalformedBackup::Format(_)) {
            AdminError::BackupFormat { path, what }
        } else {
            AdminError::Damaged { path, what }
        }
    };
    let mut file = File::open(file).map_err(&unreadable)?;
    let mut reader = BackupReader::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut chunk).map_err(&unreadable)? {
            0 => return reader.finish().map_err(damaged),
            read => reader.check(&chunk[..read]).map_err(damaged)?,
        };
    }
}

/// Restores a backup into a new cluster.
pub(super) async fn restore(
    client: &mut Client,
    sink: &Sink,
    arguments: RestoreArguments,
) -> Result<(), AdminError> {
    check(&arguments.file, &arguments.file)?;
    let send = async |dry_run| {
        let other_cluster = arguments.other_cluster;
        let start = RestoreStart {
            other_cluster,
            dry_run,
            without_tokens: arguments.without_tokens,
        };
        let response = send(client, start, &arguments.file).await?;
        Ok::<_, AdminError>(RestoreView { dry_run, response })
    };
    if arguments.dry_run {
        return sink.show(&send(true).await?);
    }
    if !arguments.sure.yes {
        confirm(false, RESTORE_ACTION, &send(true).await?.consequence())?;
    }
    sink.show(&send(false).await?)
}

/// Sends the options, then the backup file. After a read error the stream ends early, and the server rejects the
/// incomplete backup.
async fn send(
    client: &Client,
    start: RestoreStart,
    path: &Path,
) -> Result<RestoreResponse, AdminError> {
    let file = tokio::fs::File::open(path).await;
    let file = file.map_err(AdminError::file("read", path))?;
    let effect = Effect::unless_dry_run(start.dry_run);
    let (endpoint, mut stub) = client.connected(effect, RESTORE_ACTION).await?;
    let data = ReaderStream::with_capacity(file, CHUNK_BYTES)
        .take_while(|read| std::future::ready(read.is_ok()))
        .filter_map(async |read| read.ok().map(restore_request::Part::Data));
    let parts = stream::iter([restore_request::Part::Start(start)]).chain(data);
    let sent = stub.restore(parts.map(|part| RestoreRequest { part: Some(part) }));
    match timeout(RESTORE_TIMEOUT, sent).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(client
            .error_of(effect, RESTORE_ACTION, &endpoint, status)
            .await),
        Err(_) => Err(AdminError::TimedOut {
            action: RESTORE_ACTION.to_owned(),
            endpoint,
            timeout: RESTORE_TIMEOUT,
        }),
    }
}

#[derive(Debug, Clone, Serialize)]
struct BackupView {
    file: String,
    backup: BackupHeader,
    #[serde(flatten)]
    done: BackupDone,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct RestoreView {
    /// True if nothing was changed.
    dry_run: bool,
    #[serde(flatten)]
    response: RestoreResponse,
}

impl RestoreView {
    /// Describes the effects of the restore, for the confirmation.
    fn consequence(&self) -> String {
        let response = &self.response;
        let backup = response.info.clone().unwrap_or_default();
        let effects = format!(
            "The backup is of cluster {}, taken {}: {} sessions, {} statements, {} pools, {} tokens. After \
             the restore, {} sessions are reopened with new Spark sessions; {} unfinished statements fail with \
             LIBRA_OUTCOME_UNKNOWN; the rows of {} results are lost.",
            backup.cluster_name,
            or_empty(rfc3339(backup.taken_at_ms)),
            response.sessions,
            response.statements,
            response.pools,
            response.tokens,
            response.sessions_reopened,
            response.outcomes_unknown,
            response.results_lost
        );
        if backup.possibly_behind {
            return format!("{effects} {POSSIBLY_BEHIND}");
        }
        effects
    }
}

fn facts_of(backup: &BackupHeader, [sessions, statements, pools, tokens]: [u64; 4]) -> Fields {
    let by = format!("node {}, libra {}", backup.node_id, backup.version);
    let holds =
        format!("{sessions} sessions, {statements} statements, {pools} pools, {tokens} tokens");
    vec![
        ("cluster", Cell::text(&backup.cluster_name)),
        ("taken", Cell::text(or_empty(rfc3339(backup.taken_at_ms)))),
        ("log index", Cell::text(backup.applied_index)),
        ("written by", Cell::text(by)),
        ("holds", Cell::text(holds)),
    ]
}

fn page_of(backup: &BackupHeader, facts: Fields) -> Page {
    let page = Page::default().facts(facts);
    if backup.possibly_behind {
        return page.line(POSSIBLY_BEHIND);
    }
    page
}

impl Printable for BackupView {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let done = &self.done;
        let mut facts = vec![
            ("file", Cell::text(&self.file)),
            ("size", Cell::text(bytes(done.bytes))),
        ];
        facts.extend(facts_of(
            &self.backup,
            [done.sessions, done.statements, done.pools, done.tokens],
        ));
        page_of(&self.backup, facts)
    }
}

impl Printable for RestoreView {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let response = &self.response;
        let tokens = response.tokens + response.tokens_left_out;
        let counts = [
            response.sessions,
            response.statements,
            response.pools,
            tokens,
        ];
        let backup = response.info.clone().unwrap_or_default();
        let mut facts = facts_of(&backup, counts);
        facts.extend([
            ("sessions reopened", Cell::text(response.sessions_reopened)),
            ("outcomes unknown", Cell::text(response.outcomes_unknown)),
            ("results lost", Cell::text(response.results_lost)),
        ]);
        facts.push(("tokens restored", Cell::text(response.tokens)));
        let outcome = match (self.dry_run, response.index) {
            (true, _) => "Nothing was changed.".to_owned(),
            (false, 0) => "Restored.".to_owned(),
            (false, index) => format!("Restored at log index {index}."),
        };
        let page = page_of(&backup, facts).line(outcome);
        if self.dry_run {
            return page;
        }
        let page = page.line(match response.tokens {
            0 => "No tokens were restored: users who logged in with a token need a new one.",
            _ => "Tokens that were revoked after the backup are valid again: see libra admin tokens list.",
        });
        if response.ends_own_token {
            return page.line(
                "The token that you used is no longer valid. Use an admin token from the backed-up cluster. Or \
                 create an empty file named new-admin-token in a node's data directory, and Libra writes a new \
                 token into it.",
            );
        }
        page
    }
}

#[cfg(test)]
pub(super) mod tests {
    use libra_proto::admin::backup_frame::Frame;
    use libra_proto::admin::{BackupFrame, BackupTrailer};
    use prost::Message as _;
    use xxhash_rust::xxh3::Xxh3;

    use super::*;

    fn framed(frame: Frame) -> Vec<u8> {
        let body = BackupFrame { frame: Some(frame) }.encode_to_vec();
        let mut bytes = u32::try_from(body.len()).unwrap().to_le_bytes().to_vec();
        bytes.extend(crc32fast::hash(&body).to_le_bytes());
        bytes.extend(body);
        bytes
    }

    fn header() -> BackupHeader {
        BackupHeader {
            cluster_name: "prod".to_owned(),
            applied_index: 42,
            ..BackupHeader::default()
        }
    }

    /// A valid backup file in the format of `backup.proto`.
    pub(in crate::admin) fn example() -> Vec<u8> {
        let mut bytes = b"LIBRABK3".to_vec();
        bytes.extend(framed(Frame::Header(header())));
        bytes.extend(framed(Frame::Record(bytes::Bytes::new())));
        let mut hash = Xxh3::new();
        hash.update(&bytes);
        let trailer = BackupTrailer {
            records: 1,
            hash: hash.digest(),
            state_hash: 7,
        };
        bytes.extend(framed(Frame::Trailer(trailer)));
        bytes
    }

    #[test]
    fn a_backup_passes_the_check_only_if_it_is_intact() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("b");
        let check = || check(&path, &path);
        let missing = check().unwrap_err();
        assert!(matches!(missing, AdminError::File { .. }), "{missing}");
        let bytes = example();
        std::fs::write(&path, &bytes).unwrap();
        let summary = check().unwrap();
        assert_eq!((summary.header, summary.trailer.records), (header(), 1));
        assert_eq!(summary.bytes, u64::try_from(bytes.len()).unwrap());
        for length in 0..bytes.len() {
            std::fs::write(&path, &bytes[..length]).unwrap();
            let cut = check().unwrap_err();
            assert!(matches!(cut, AdminError::Damaged { .. }), "{length}: {cut}");
        }
        for at in 0..bytes.len() {
            let mut bytes = bytes.clone();
            bytes[at] ^= 0x10;
            std::fs::write(&path, bytes).unwrap();
            assert!(check().is_err(), "{at}");
        }
    }

    fn files(directory: &Path) -> Vec<String> {
        let files = std::fs::read_dir(directory).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        names.collect()
    }

    #[test]
    fn an_existing_file_is_overwritten_only_on_request() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("b");
        let write = |text: &str, replace| {
            let mut temporary = temporary_file_for(&path).unwrap();
            temporary.write_all(text.as_bytes()).unwrap();
            persist(temporary, &path, replace)
        };
        write("first", false).unwrap();
        let refused = write("second", false).unwrap_err();
        assert!(matches!(refused, AdminError::Exists { .. }), "{refused}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "first");
        write("third", true).unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "third");
        assert_eq!(files(directory.path()), ["b"]);
        drop(temporary_file_for(&path).unwrap());
        assert_eq!(
            files(directory.path()),
            ["b"],
            "what is not taken leaves nothing"
        );
    }

    #[test]
    fn a_bare_file_name_resolves_to_the_current_directory() {
        assert_eq!(directory_of(Path::new("b")), Path::new("."));
    }
}
