//! `libra dev`: a Spark Connect server and coordinators on this machine with one command.
//!
//! In order: [`machine`] reports everything that is missing at once; [`mod@install`] installs the pinned pyspark, which
//! contains the whole server; [`metastore`] starts the catalog; [`spark`] starts the server; [`nodes`] starts the
//! coordinators; [`login`] finds the token if the coordinators require one; [`examples`] creates tables and prints
//! commands to paste. When Spark or the metastore ends, [`server`] starts it again.
//!
//! [`lake`] adds a table format, an object store and Comet to Spark, if the options ask for them. [`class_archive`] makes
//! later starts faster. [`programs`] has the commands that start Spark's servers, also for tests. [`catalog`]
//! replaces the metastore with an Iceberg REST catalog.
//!
//! `cargo dev` runs the program `libra-dev`, which builds `libra`, installs pyspark at the same time, and then runs
//! `libra dev`.
//!
//! **Invariant:** every process runs under a [`watchdog`] that ends it when this process ends, however that happens,
//! and all these processes listen only on 127.0.0.1.

mod catalog;
mod class_archive;
mod drivers;
mod examples;
mod install;
mod lake;
mod login;
mod machine;
mod metastore;
mod nodes;
mod options;
mod ports;
pub mod programs;
mod server;
mod settings;
mod spark;
mod standalone;
mod store;
mod watchdog;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

pub use catalog::CreateKeys;
use class_archive::MissingArchive;
use metastore::Metastore;
use nodes::Nodes;
pub use options::HELP;
use options::{Options, Parsed};
use ports::Ports;
use programs::Pyspark;
use settings::Settings;
use spark::Spark;
use standalone::Standalone;

/// Interval at which processes and signals are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the processes of a killed `libra dev` may take to end.
const PREVIOUS_RUN_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `libra dev` until a signal arrives, or until all coordinators have ended. The first argument is the
/// name of the program.
pub fn main(arguments: Vec<OsString>, create_keys: CreateKeys) -> ExitCode {
    start(arguments, |options, stop, _| {
        run(options, create_keys, stop)
    })
}

/// Runs `cargo dev`: builds `libra`, and then runs `libra dev` with the same arguments.
pub fn build_and_run(arguments: Vec<OsString>) -> ExitCode {
    start(arguments, |options, stop, arguments| {
        let build = (!options.install_only).then(start_build).transpose()?;
        if options.spark_remote.is_none() {
            lake::download(&install(options, stop)?, options, stop)?;
            install::packages(&install::cache_directory()?, options.spark_version(), stop);
        }
        let Some(build) = build else {
            return Ok(());
        };
        finish_build(build, stop)?;
        stop.check()?;
        let libra = std::env::current_exe()?.with_file_name("libra");
        let mut command = Command::new(&libra);
        let error = command.arg("dev").args(&arguments[1..]).exec();
        Err(error).with_context(|| format!("cannot start {}", libra.display()))
    })
}

fn start(
    arguments: Vec<OsString>,
    run: impl FnOnce(&Options, &Stop, &[OsString]) -> Result<()>,
) -> ExitCode {
    let options = match options::parse(arguments.iter().cloned()) {
        Ok(Parsed::Run(options)) => options,
        Ok(Parsed::Help) => {
            print(HELP);
            return ExitCode::SUCCESS;
        }
        Err(error) => {
            say(&format!("error: {error:#}\nsee `libra dev --help`"));
            return ExitCode::from(2);
        }
    };
    let result = Stop::on_signals().and_then(|stop| match run(&options, &stop, &arguments) {
        // The signal has interrupted a step. A script that only installs must still see the failure.
        Err(_) if stop.is_requested() && !options.install_only => Ok(()),
        result => result,
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            say(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Installs pyspark if necessary. Prints pyspark's directory if the user has asked only for the installation.
fn install(options: &Options, stop: &Stop) -> Result<Pyspark> {
    let cache = install::cache_directory()?;
    if options.comet {
        machine::check_comet()?;
    }
    machine::check(!options.install_only, &cache, options.spark_version())?;
    let pyspark = install::pyspark(&cache, options.spark_version(), stop)?;
    if options.install_only {
        print(&format!("{}\n", pyspark.home.display()));
    }
    Ok(pyspark)
}

fn run(options: &Options, create_keys: CreateKeys, stop: &Stop) -> Result<()> {
    if options.spark_remote.is_some() {
        return start_all(None, options, create_keys, stop);
    }
    let (pyspark, cache) = (install(options, stop)?, install::cache_directory()?);
    if options.install_only {
        install::packages(&cache, options.spark_version(), stop);
        return lake::download(&pyspark, options, stop);
    }
    // Spark starts meanwhile.
    std::thread::scope(|scope| {
        scope.spawn(|| install::packages(&cache, options.spark_version(), stop));
        start_all(Some(pyspark), options, create_keys, stop)
    })
}

/// Starts Spark and the coordinators, and waits for their end. `pyspark` is `None` if another Spark is used.
fn start_all(
    mut pyspark: Option<Pyspark>,
    options: &Options,
    create_keys: CreateKeys,
    stop: &Stop,
) -> Result<()> {
    let plugin = pyspark.as_ref().and_then(spark::build_plugin);
    stop.check()?;
    let libra = std::env::current_exe().context("cannot determine the path of this program")?;
    let mut settings = Settings::read(&libra, options)?;
    ensure!(
        !(options.elastic && settings.is_isolated),
        "--elastic needs the session mode SHARED, but the mode is ISOLATED"
    );
    let _lock = lock(&settings.data_dir, stop)?;
    settings.prepare_catalog(options, create_keys)?;
    if settings.has_catalog() || options.spark_remote.is_some() {
        lake::check_other_catalog(&settings.data_dir, options)?;
    }
    let archive = pyspark
        .as_mut()
        .zip(plugin.as_deref())
        .and_then(|(pyspark, plugin)| class_archive::prepare(pyspark, plugin, &settings.data_dir));
    let examples = examples::TABLES.map(|(name, _)| name);
    let pyspark = pyspark
        .map(|pyspark| lake::prepare(pyspark, options, &mut settings, &examples, stop))
        .transpose()?;
    let mut ports = Ports::default();
    let (mut backend, mut metastore) = match &pyspark {
        Some(pyspark) => ports.start_servers(|ports| {
            let plugin = plugin.as_deref();
            start_spark(pyspark, plugin, options, &mut settings, ports, stop)
        })?,
        None => (
            Backend::Remote(options.spark_remote.clone().unwrap_or_default()),
            None,
        ),
    };
    let mut nodes = Nodes::start(
        &libra,
        options,
        &settings,
        &backend.environment(),
        &mut ports,
    )?;
    let served = examples::prepare(&libra, options, &settings, &mut nodes, &backend, stop)
        .and_then(|()| watch(&mut nodes, &mut backend, metastore.as_mut(), archive, stop));
    say("stopping");
    nodes.stop();
    drop(backend);
    drop(metastore);
    served?;
    say("Spark and Libra have stopped");
    Ok(())
}

/// Starts Spark, and beside it a metastore unless the user has named a catalog. Waits until both are ready.
fn start_spark(
    pyspark: &Pyspark,
    plugin: Option<&Path>,
    options: &Options,
    settings: &mut Settings,
    ports: &mut Ports,
    stop: &Stop,
) -> Result<(Backend, Option<Metastore>)> {
    let mut metastore = (settings.has_own_catalog || !settings.has_catalog())
        .then(|| Metastore::start(pyspark, plugin, options, settings, ports))
        .transpose()?;
    if let Some(metastore) = &metastore {
        settings.use_catalog(metastore.catalog());
    }
    let backend = if options.isolated || options.elastic {
        Backend::Cluster(Box::new(Standalone::start(pyspark, settings, ports, stop)?))
    } else {
        Backend::Server(Box::new(Spark::start(
            pyspark, plugin, options, settings, ports, stop,
        )?))
    };
    if let Some(metastore) = &mut metastore {
        metastore
            .server
            .until_ready(stop, |server| Ok(server.listens()))?;
    }
    Ok((backend, metastore))
}

/// Path of the lock file of a data directory. The watchdogs of all programs that use the directory share the lock.
pub(crate) fn lock_file(data: &Path) -> PathBuf {
    data.join("dev.lock")
}

/// Locks the data directory against a second `libra dev`, as long as the returned file is open. If the last `libra dev`
/// was killed, waits until its processes have ended, because they still use their ports.
fn lock(data: &Path, stop: &Stop) -> Result<File> {
    std::fs::create_dir_all(data).with_context(|| format!("cannot create {}", data.display()))?;
    let path = lock_file(data);
    let mut lock = File::options().append(true).create(true).open(&path)?;
    let deadline = Instant::now() + PREVIOUS_RUN_TIMEOUT;
    let mut is_reported = false;
    while lock.try_lock().is_err() && !stop.is_requested() {
        let other = std::fs::read_to_string(&path).unwrap_or_default();
        let other = other.trim();
        let command = std::fs::read_to_string(format!("/proc/{other}/cmdline"));
        let is_running = command.is_ok_and(|command| command.contains("\0dev\0"));
        ensure!(
            !is_running && Instant::now() < deadline,
            "another `libra dev` (process {other}) uses {}; stop it, or select another directory with --data-dir",
            data.display()
        );
        if !is_reported {
            say("waiting for the processes of the previous run to exit");
            is_reported = true;
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
    lock.set_len(0)?;
    write!(lock, "{}", std::process::id())?;
    lock.lock_shared()?;
    Ok(lock)
}

/// Keeps Spark running until a signal arrives, or until all coordinators have ended.
fn watch(
    nodes: &mut Nodes,
    backend: &mut Backend,
    mut metastore: Option<&mut Metastore>,
    mut archive: Option<MissingArchive>,
    stop: &Stop,
) -> Result<()> {
    while !stop.is_requested() {
        nodes.report_ended(false)?;
        backend.keep_running()?;
        archive.take_if(|archive| archive.make());
        if let Some(metastore) = &mut metastore {
            metastore.server.keep_running()?;
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
    Ok(())
}

/// The Spark that runs the statements.
pub(crate) enum Backend {
    /// One Spark Connect server for all sessions.
    Server(Box<Spark>),
    /// A cluster in which the coordinators launch servers: one for each session, or shared ones.
    Cluster(Box<Standalone>),
    /// Address of an existing Spark Connect server.
    Remote(String),
}

impl Backend {
    /// Environment variables for the coordinators. The server's token is passed in a variable, because an argument
    /// would be visible in process lists.
    fn environment(&self) -> drivers::Variables {
        let remote = |remote: String| vec![("LIBRA_SPARK_REMOTE", remote)];
        match self {
            Self::Server(spark) => [remote(spark.remote()), spark.batches.clone()].concat(),
            Self::Cluster(cluster) => cluster.variables.clone(),
            Self::Remote(url) => remote(url.clone()),
        }
    }

    fn keep_running(&mut self) -> Result<()> {
        match self {
            Self::Server(spark) => spark.server.keep_running(),
            Self::Cluster(cluster) => cluster.keep_running(),
            Self::Remote(_) => Ok(()),
        }
    }
}

/// Whether Ctrl-C, SIGTERM or SIGHUP has asked this process to stop. A second signal ends this process at once. Then
/// the watchdogs end the programs that this process has started.
pub(crate) struct Stop(Arc<AtomicBool>);

impl Stop {
    fn on_signals() -> Result<Self> {
        let requested = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            // For each signal, the handlers run in the order of their registration: first the one that ends the
            // process if the flag is set, then the one that sets the flag. So the first signal sets the flag, and the
            // second ends the process.
            signal_hook::flag::register_conditional_shutdown(
                signal,
                128 + signal,
                Arc::clone(&requested),
            )?;
            signal_hook::flag::register(signal, Arc::clone(&requested))?;
        }
        Ok(Self(requested))
    }

    /// Fails if a stop is requested.
    pub(crate) fn check(&self) -> Result<()> {
        ensure!(!self.is_requested(), "interrupted");
        Ok(())
    }

    /// Polls until `attempt` returns a value; `None` after the timeout. Fails if a stop is requested first.
    pub(crate) fn poll<T>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut() -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let began = Instant::now();
        loop {
            let value = attempt()?;
            if value.is_some() || began.elapsed() > timeout {
                return Ok(value);
            }
            self.check()?;
            std::thread::park_timeout(POLL_INTERVAL);
        }
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Starts cargo to build the program `libra`. The build runs while Spark is installed.
fn start_build() -> Result<Child> {
    say("building libra; the first build takes about 10 minutes on two cores");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    // `cargo run` sets variables such as `CARGO_PKG_NAME` for this program. If the build inherited these variables,
    // the next build from a terminal would run build scripts again.
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&*name);
        }
    }
    // With `--workspace`, the tests can use this build too: see tests/features.
    command
        .args(["build", "--locked", "--workspace", "--bin", "libra"])
        .stdin(Stdio::null())
        .spawn()
        .context("cannot start cargo")
}

fn finish_build(mut build: Child, stop: &Stop) -> Result<()> {
    loop {
        if let Some(status) = build.try_wait()? {
            ensure!(status.success(), "cargo could not build libra");
            return Ok(());
        }
        // Cargo gets Ctrl-C directly from the terminal, but does not get a SIGTERM that is sent to this process.
        if stop.is_requested() {
            build.kill()?;
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

/// Writes a line to standard error.
pub(crate) fn say(line: &str) {
    // Errors are ignored: standard error may be closed.
    let _ = writeln!(io::stderr(), "{line}");
}

/// Quotes a path for a shell, if necessary.
pub(crate) fn quoted(path: &Path) -> String {
    let path = path.display().to_string();
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+".contains(c);
    if path.chars().all(is_plain) {
        return path;
    }
    format!("'{}'", path.replace('\'', "'\\''"))
}

/// Writes text to standard output.
pub(crate) fn print(text: &str) {
    // Errors are ignored: standard output may be closed.
    let _ = io::stdout().write_all(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_with_special_characters_are_shell_quoted() {
        for (path, word) in [
            ("/a/b-1.x", "/a/b-1.x"),
            ("/my code/libra", "'/my code/libra'"),
            ("/ann's/$HOME", "'/ann'\\''s/$HOME'"),
        ] {
            assert_eq!(quoted(Path::new(path)), word);
        }
    }
}
