//! `libra submit`: runs a program, and follows it to its end.

use std::time::Duration;

use clap::Args;
use libra_api::{Batch, BatchState, Restart, SubmitBatchRequest};
use reqwest::Method;
use uuid::Uuid;

use super::settings::SettingArguments;
use super::uploads::Uploads;
use super::{BatchError, cancel, read, write_log};
use crate::calls::Calls;
use crate::output::span;
use crate::report::Failure;
use crate::shutdown::Signals;
use crate::time::length;
use crate::token::TokenArguments;
use crate::url::RestUrls;
use crate::{EXIT_FAILED, tell};

/// How long a request waits for the end of the batch, in seconds.
const POLL_SECONDS: u32 = 20;
/// Interval between two polls of a batch that is not running yet.
const QUEUE_POLL: Duration = Duration::from_millis(500);
/// If a batch is still not running after this many polls, the command prints what the batch waits for.
const QUIET_POLLS: u32 = 6;

#[derive(Debug, Args)]
pub struct SubmitArguments {
    /// The program: a jar or a Python file of this machine, or a URL that Spark can read.
    #[arg(value_name = "FILE")]
    file: String,
    /// The arguments of the program.
    #[arg(last = true, value_name = "ARGUMENT")]
    args: Vec<String>,
    /// The main class of a jar.
    #[arg(long, value_name = "CLASS")]
    class: Option<String>,
    /// Python files and archives that the program imports, separated by commas.
    #[arg(long, value_name = "FILES", value_delimiter = ',')]
    py_files: Vec<String>,
    /// Jars for the driver and the executors, separated by commas.
    #[arg(long, value_name = "FILES", value_delimiter = ',')]
    jars: Vec<String>,
    /// Files for the working directory of the program and of each executor, separated by commas; `a.conf#b.conf` is named `b.conf` there.
    #[arg(long, value_name = "FILES", value_delimiter = ',')]
    files: Vec<String>,
    /// Archives to unpack in the working directories, separated by commas; `packages.tar.gz#env` is unpacked as `env`.
    #[arg(long, value_name = "FILES", value_delimiter = ',')]
    archives: Vec<String>,
    /// The display name of the batch [default: the name of the file].
    #[arg(long)]
    name: Option<String>,
    /// The pool that runs the program [default: your default pool].
    #[arg(long)]
    pool: Option<String>,
    /// A label for lists and usage; may be given several times.
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Ends the program after this time, such as 2h, queue time included.
    #[arg(long, value_name = "TIME", value_parser = length)]
    timeout: Option<Duration>,
    /// With on-failure, the program restarts after a failure, with exponential backoff.
    #[arg(long, value_name = "WHEN", default_value = "never", value_parser = ["never", "on-failure"])]
    restart: String,
    /// Restarts the program at most this often [default: no limit].
    #[arg(long, value_name = "NUMBER")]
    max_restarts: Option<u32>,
    /// Prints the id of the batch, and does not wait for its end.
    #[arg(long)]
    detach: bool,
    /// The user who runs the program.
    #[arg(long, alias = "proxy-user")]
    user: Option<String>,
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    url: RestUrls,
    #[command(flatten)]
    token: TokenArguments,
    #[command(flatten)]
    settings: SettingArguments,
}

/// Runs `libra submit`.
pub(crate) async fn submit(arguments: SubmitArguments) -> Result<(), Failure> {
    let detach = arguments.detach;
    let (calls, batch) = accepted(arguments).await?;
    let id = batch.batch_id;
    if detach {
        print_line(&id)?;
        return Ok(());
    }
    tell(&format!("{id} in pool {}", batch.pool));
    let ended = to_end(&calls, &id).await?;
    report(&ended)
}

fn print_line(text: &str) -> Result<(), BatchError> {
    use std::io::Write as _;
    Ok(writeln!(std::io::stdout(), "{text}")?)
}

/// Uploads the files, and submits the batch.
async fn accepted(arguments: SubmitArguments) -> Result<(Calls, Batch), BatchError> {
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let (agent, user) = ("libra-submit", arguments.user.clone());
    let calls = Calls::new(&coordinators, &credential, agent, user.clone())?;
    let (uploads, mut request) = request(arguments)?;
    let for_uploads = Calls::for_uploads(&coordinators, &credential, agent, user)?;
    let uploaded = uploads.send(&for_uploads).await?;
    let lists = [
        &mut request.py_files,
        &mut request.jars,
        &mut request.files,
        &mut request.archives,
    ];
    let listed = lists.into_iter().flatten();
    for reference in listed.chain([&mut request.file]) {
        uploaded.pin(reference);
    }
    let key = Uuid::new_v4().to_string();
    let submit = || {
        let request = calls
            .request(Method::POST, "/api/v1/batches")
            .json(&request);
        request.header("Idempotency-Key", &key)
    };
    let batch = calls
        .json("submitting", uploaded.on_refused(), submit)
        .await?;
    Ok((calls, batch))
}

fn request(arguments: SubmitArguments) -> Result<(Uploads, SubmitBatchRequest), BatchError> {
    let mut uploads = Uploads::default();
    let mut all = |files: &[String]| -> Result<Vec<String>, BatchError> {
        files.iter().map(|file| uploads.add(file)).collect()
    };
    let file = all(std::slice::from_ref(&arguments.file))?.concat();
    let name = arguments.name.unwrap_or_else(|| {
        let name = arguments.file.rsplit(['/', ':']).next();
        name.unwrap_or_default().to_owned()
    });
    let request = SubmitBatchRequest {
        file,
        class_name: arguments.class,
        args: arguments.args,
        conf: arguments.settings.conf()?,
        py_files: all(&arguments.py_files)?,
        jars: all(&arguments.jars)?,
        files: all(&arguments.files)?,
        archives: all(&arguments.archives)?,
        name: Some(name),
        pool: arguments.pool,
        tags: arguments.tag,
        restart: if arguments.restart == "never" {
            Restart::Never
        } else {
            Restart::OnFailure
        },
        max_restarts: arguments.max_restarts,
        timeout_seconds: arguments.timeout.map(|timeout| timeout.as_secs_f64()),
    };
    Ok((uploads, request))
}

/// Follows a batch to its end. Ctrl-C cancels the batch. A second Ctrl-C exits without waiting for the batch.
async fn to_end(calls: &Calls, id: &str) -> Result<Batch, BatchError> {
    let mut signals = Signals::listen()?;
    let mut following = std::pin::pin!(follow(calls, id));
    tokio::select! {
        ended = &mut following => return ended,
        _ = signals.next() => {}
    }
    tell(&format!(
        "cancelling {id}; press Ctrl-C again to stop waiting"
    ));
    let cancelled = async {
        cancel(calls, id).await?;
        following.await
    };
    tokio::select! {
        ended = cancelled => ended,
        signal = signals.next() => crate::shutdown::exit_by_signal(signal),
    }
}

/// Writes a batch's log until the batch has ended, and returns the batch.
async fn follow(calls: &Calls, id: &str) -> Result<Batch, BatchError> {
    let mut polls = 0;
    let mut said = String::new();
    loop {
        let batch = read(calls, id, 0).await?;
        if batch.attempts > 0 || batch.state.has_ended() {
            break;
        }
        polls += 1;
        let waits = waits_for(&batch);
        if polls > QUIET_POLLS && waits != said {
            tell(&waits);
            said = waits;
        }
        tokio::time::sleep(QUEUE_POLL).await;
    }
    // A log error must not replace the program's exit code, or a scheduler would run the program again.
    if let Err(error) = write_log(calls, id, None, true).await {
        tell(&format!("the rest of the log is not shown: {error}"));
    }
    loop {
        let batch = read(calls, id, POLL_SECONDS).await?;
        if batch.state.has_ended() {
            return Ok(batch);
        }
    }
}

/// Why a batch has not begun.
fn waits_for(batch: &Batch) -> String {
    let id = &batch.batch_id;
    match (&batch.waits_for, batch.state) {
        (Some(reason), _) => format!("{id} is starting: {reason}"),
        (None, BatchState::Starting) => format!("{id} is starting"),
        (None, _) => format!(
            "{id} is queued until pool {} has room for another batch",
            batch.pool
        ),
    }
}

/// Says how the batch has ended. The exit code is that of the program.
fn report(batch: &Batch) -> Result<(), Failure> {
    let id = &batch.batch_id;
    let took = batch.started_at.zip(batch.completed_at);
    let took = took.map(|(from, to)| format!(" after {}", span(from.millis(), to.millis())));
    let attempts = (batch.attempts > 1).then(|| format!(" and {} attempts", batch.attempts));
    let took: String = took.into_iter().chain(attempts).collect();
    if batch.state == BatchState::Succeeded {
        tell(&format!("{id} succeeded{took}"));
        return Ok(());
    }
    let state = crate::output::json_name(batch.state);
    let reason = batch
        .error
        .as_ref()
        .map(|error| format!(": {}", error.message));
    tell(&format!("{id} {state}{took}{}", reason.unwrap_or_default()));
    tell(&format!("its log: libra batches log {id}"));
    let code = batch.exit_code.and_then(|code| u8::try_from(code).ok());
    let code = code.filter(|code| *code != 0);
    Err(Failure::silent(code.unwrap_or(EXIT_FAILED)))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::arguments::{Cli, ClientCommand};

    #[test]
    fn submit_builds_its_request_from_spark_submit_options() {
        let line = "libra submit libra:job.py --pool etl --conf a=b=c -c spark.driver.memory=1g --driver-memory 2g --driver-java-options -Dx --jars s3a://x/a.jar,s3a://x/b.jar -- 1 --x";
        let ClientCommand::Submit(arguments) =
            Cli::try_parse_from(line.split(' ')).unwrap().command
        else {
            panic!("another command");
        };
        let (uploads, request) = request(*arguments).unwrap();
        assert_eq!(uploads, Uploads::default());
        assert_eq!(request.file, "libra:job.py");
        assert_eq!(request.name.as_deref(), Some("job.py"));
        assert_eq!(request.args, ["1", "--x"]);
        assert_eq!(request.conf["a"], "b=c");
        assert_eq!(request.conf["spark.driver.memory"], "2g");
        assert_eq!(request.conf["spark.driver.extraJavaOptions"], "-Dx");
        assert_eq!(request.jars.len(), 2);
        assert!(Cli::try_parse_from(["libra", "submit", "a.py", "1"]).is_err());
    }
}
