//! `libra serve`: runs a coordinator.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use futures::future::{BoxFuture, FutureExt as _};
use libra_actors::panic_exit::exit_on_panic;
use libra_actors::spark::ServerAddress;
use libra_cli::{EXIT_FAILED, EXIT_USAGE, Failure, shutdown, tell};
use libra_config::{Authentication, Config, REDACTION_KEY, data_directory};
use libra_identity::kerberos::Acceptor;
use libra_middleware::tls;
use libra_proto::registry::{Mode, SchedulingMode};
use libra_proto::secrets;
use libra_proto::types::Address;
use libra_raft::{NO_SPACE_EXIT_STATUS, is_lack_of_space};
use libra_service::check_audit_file;

use super::arguments::ServeArguments;
use crate::run::{RunError, run};
use crate::telemetry;
use crate::watchdog::{BootReporter, WatchdogLink};

/// Returns the configuration if this process should become the watchdog of a coordinator; otherwise `None`. Warnings
/// about the configuration are not logged here, because the coordinator logs them.
pub(super) fn watchdog_config(arguments: &ServeArguments) -> Result<Option<Config>, Failure> {
    if arguments.check || arguments.has_watchdog {
        return Ok(None);
    }
    let options = arguments.config.clone().load_options();
    let config = Config::load(options)
        .map_err(|e| Failure::new(EXIT_USAGE, &e))?
        .config;
    if config.node.watchdog {
        telemetry::init_lines(&config);
    }
    Ok(Some(config).filter(|config| config.node.watchdog))
}

pub(super) async fn serve(arguments: ServeArguments) -> Result<(), Failure> {
    let (shutdown, reporter) =
        shutdown_signal(arguments.has_watchdog).map_err(|e| Failure::new(EXIT_FAILED, &e))?;
    #[cfg(feature = "safety-switches")]
    let off = libra_proto::safety::from_environment().map_err(|e| Failure::new(EXIT_USAGE, &e))?;
    let options = arguments.config.load_options();
    let loaded = Config::load(options).map_err(|e| Failure::new(EXIT_USAGE, &e))?;
    let server_warnings = check_servers(&loaded.config)?;
    check_audit(&loaded.config)?;
    Acceptor::open(&loaded.config).map_err(|e| Failure::new(EXIT_USAGE, &RunError::from(e)))?;
    if arguments.check {
        for warning in &server_warnings {
            tell(&format!("libra: {warning}"));
        }
        for warning in &loaded.warnings {
            tell(&format!("libra: {warning}"));
        }
        if arguments.print_dev_settings {
            return print_dev_settings(&loaded.config).map_err(|e| Failure::new(EXIT_FAILED, &e));
        }
        tls::check(&loaded.config).map_err(|e| Failure::new(EXIT_USAGE, &e))?;
        let file = loaded.file.map(|file| format!("{}: ", file.display()));
        tell(&format!(
            "{}the configuration is valid",
            file.unwrap_or_default()
        ));
        return Ok(());
    }
    if let Some(pattern) = loaded.config.spark.conf.get(REDACTION_KEY) {
        secrets::add_pattern(pattern);
    }
    data_directory::keep_new_files_private();
    let telemetry = telemetry::init(&loaded.config).map_err(|e| Failure::new(EXIT_USAGE, &e))?;
    #[cfg(feature = "safety-switches")]
    warn_of_safeties_off(&off);
    let main_process = if arguments.has_watchdog {
        std::os::unix::process::parent_id()
    } else {
        std::process::id()
    };
    libra_controllers::warn_of_short_lived_drivers(&loaded.config, main_process);
    match &loaded.file {
        Some(file) => tracing::info!(file = %file.display(), "configuration read"),
        None => tracing::info!("no configuration file: using the defaults"),
    }
    for warning in &server_warnings {
        tracing::warn!("{warning}");
    }
    let started = |_, service| {
        if let Some(reporter) = reporter {
            tokio::spawn(exit_on_panic("boot-reports", reporter.run(service)));
        }
    };
    let running = run(loaded.config, loaded.warnings, started, shutdown);
    let ended = running.await;
    telemetry.finish().await;
    ended.map_err(|e| Failure::new(exit_code(&e), &e))
}

/// Parses `spark.remote` as the node will. Returns a warning for each token that crosses the network without TLS, unless
/// the operator has asked for that.
fn check_servers(config: &Config) -> Result<Vec<String>, Failure> {
    let mut warnings = Vec::new();
    for (_, remote) in config.spark.fixed_servers() {
        let server =
            ServerAddress::parse(remote.reveal()).map_err(|e| Failure::new(EXIT_USAGE, &e))?;
        let address = server.name().trim_start_matches("sc://").parse::<Address>();
        let is_local = address.is_ok_and(|it| it.is_loopback());
        if server.has_token()
            && !server.use_ssl()
            && !is_local
            && !remote.reveal().contains(";use_ssl=")
        {
            warnings.push(format!(
                "spark.remote: the token of {server} is sent without TLS. Add `;use_ssl=true` if a proxy with TLS is in front \
                 of Spark, or `;use_ssl=false` to turn this warning off"
            ));
        }
    }
    Ok(warnings)
}

/// A node must not serve without the audit log that its configuration asks for.
fn check_audit(config: &Config) -> Result<(), Failure> {
    let Some(file) = &config.audit.file else {
        return Ok(());
    };
    // The first start creates the data directory.
    let is_created_later = file
        .parent()
        .is_some_and(|it| config.node.data_dir.starts_with(it) && !it.exists());
    match check_audit_file(file) {
        Err(error) if !is_created_later => {
            let message = format!(
                "libra.audit.file: cannot write `{}`: {error}; allowed: a writable file in an existing directory",
                file.display()
            );
            Err(Failure::new(EXIT_USAGE, &io::Error::other(message)))
        }
        _ => Ok(()),
    }
}

/// Returns a future that completes when this process is asked to stop. If this process has a watchdog, also returns the
/// reporter that keeps the watchdog informed.
fn shutdown_signal(
    has_watchdog: bool,
) -> io::Result<(BoxFuture<'static, ()>, Option<BootReporter>)> {
    if !has_watchdog {
        return Ok((shutdown::requested()?.boxed(), None));
    }
    let (stop, reporter) = WatchdogLink::open()?.split()?;
    Ok((stop.boxed(), Some(reporter)))
}

/// Prints what `libra dev` needs to start Spark and coordinators, as JSON.
fn print_dev_settings(config: &Config) -> io::Result<()> {
    let authentication = match &config.security.authentication {
        Some(methods) if methods.contains(&Authentication::Token) => "token",
        Some(methods) if !methods.is_empty() => "other",
        // By default, authentication is off if only this machine can reach the coordinator. This is the case for the
        // coordinators that `libra dev` starts.
        Some(_) | None => "off",
    };
    let ports = config.node.ports();
    let ports = ports.map(|(row, address)| (row.key, address.to_string()));
    let settings = serde_json::json!({
        "ports": ports.collect::<BTreeMap<_, _>>(),
        "dataDir": config.node.data_dir,
        "authentication": authentication,
        "isIsolated": config.session.mode == Mode::Isolated,
        "isFifo": config.spark.scheduler_mode == SchedulingMode::Fifo,
        "catalog": config.spark.catalog.conf(),
        "hasUserCatalog": config.user_catalogs().next().is_some(),
        "conf": config.spark.conf,
    });
    writeln!(io::stdout(), "{settings}")
}

/// Logs which safety checks a test has switched off.
#[cfg(feature = "safety-switches")]
fn warn_of_safeties_off(off: &[libra_proto::safety::Safety]) {
    if !off.is_empty() {
        let names: Vec<_> = off.iter().map(|safety| safety.name()).collect();
        tracing::warn!(off = names.join(","), "safety checks are off, for a test");
    }
}

fn exit_code(error: &RunError) -> u8 {
    match error {
        RunError::NoServer
        | RunError::ServerAddress(_)
        | RunError::Traces(_)
        | RunError::Kerberos(_)
        | RunError::Certificates(_) => EXIT_USAGE,
        _ if is_lack_of_space(error) => NO_SPACE_EXIT_STATUS,
        _ => EXIT_FAILED,
    }
}
