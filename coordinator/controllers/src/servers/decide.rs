//! Decides what to do next for a server: all rules from its launch to its end.
//!
//! PURE: no runtime, no clock, no process. Times and observations are arguments.

use std::time::Duration;

use libra_launch::runs_on_coordinator;
use libra_proto::registry::{Launch, ServerGroupSettings, ServerRecord, ServerState};
use libra_service::{Defect, ErrorCode};

/// A server fails when this many of its drivers have died before they could run statements.
const MAX_FAILURES: u32 = 10;
/// A server is launched again if its driver has not reported to any node this long after the launch. The timeout
/// applies only if the launching node has stopped or restarted.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);
/// After a driver has got its resources, it must start and report within this time.
pub(super) const REPORT_TIMEOUT: Duration = Duration::from_secs(180);
/// A driver that has reported but is not ready yet counts as dead after this time without a report. The limit applies
/// only if the launching node has stopped or restarted. Live drivers report every 2 s.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// A driver counts as dead when its port has refused connections for this long.
const MAX_REFUSED: Duration = Duration::from_secs(1);
/// A driver's machine counts as gone when it has not answered for this long.
const MAX_UNREACHABLE: Duration = Duration::from_secs(60);
/// An elastic server is killed if it is down for this long, even if its driver reports. Its sessions cannot leave it
/// in any other way.
const MAX_DOWN: Duration = Duration::from_secs(120);
/// How long a driver may take to end by itself. Then it is killed.
pub(super) const END_TIMEOUT: Duration = Duration::from_secs(15);
/// If a server must end before its driver's id is known, the node waits this long for the launcher to return the
/// id. The id is needed to kill the driver.
const SUBMISSION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the command that kills a driver may take.
const KILL_TIMEOUT: Duration = Duration::from_secs(60);

/// What a node observes of a server, besides the registry's record.
#[derive(Debug, Default)]
pub(super) struct Observed {
    pub(super) now_ms: u64,
    /// Whether this node looks after the server.
    pub(super) is_controller: bool,
    /// Whether this node has a master for the server's group.
    pub(super) has_master: bool,
    /// Whether this node has launched the server, possibly before the node's last restart.
    pub(super) is_launcher: bool,
    /// Whether this node has launched the server after the node's last restart.
    pub(super) has_launched_since_start: bool,
    /// Whether the node that has launched the server is up, and has not restarted since.
    pub(super) is_launcher_up: bool,
    /// The launch that this node watches, if any.
    pub(super) process: Option<Process>,
    /// How long the driver's port has refused connections; `None` = it does not refuse them.
    pub(super) refused: Option<Duration>,
    /// For how long the driver's machine has not answered; `None` = it answers.
    pub(super) unreachable: Option<Duration>,
    /// Time since the driver's last report to this node; `None` = this node has not begun to measure the time.
    pub(super) silence: Option<Duration>,
    /// Why an elastic server runs nothing although its port is open.
    pub(super) defect: Option<Defect>,
    /// For how long the server has had a `defect`, or has been unreachable; `None` = the server works.
    pub(super) down: Option<Duration>,
}

impl Observed {
    fn time_since(&self, at_ms: u64) -> Duration {
        Duration::from_millis(self.now_ms.saturating_sub(at_ms))
    }
}

/// How far a driver has started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The id that the cluster manager has given to the driver; empty while unknown.
    pub(super) submission: String,
    /// The resource that the driver waits for; empty = none.
    pub(super) waits_for: String,
}

/// State of a launch that this node has made.
#[derive(Debug, Default, Clone)]
pub(super) struct Process {
    /// Number of the launch, see [`Launch::attempt`].
    pub(super) attempt: u32,
    /// Whether the driver runs on this machine. Then this node watches it until it ends.
    pub(super) is_driver: bool,
    /// How the launch has ended; `None` = it still runs.
    pub(super) exit: Option<Exit>,
    pub(super) progress: Progress,
    /// For how long the driver has had its resources without reporting to a coordinator.
    pub(super) unreported: Duration,
}

/// How a driver has ended, or why there is none.
#[derive(Debug, Default, Clone)]
pub(super) struct Exit {
    /// Whether Spark has refused to start the driver.
    pub(super) is_refusal: bool,
    /// Explanation from Spark's log.
    pub(super) reason: String,
}

const LOST_SUBMISSION: &str = "the node that launched it went down before recording the driver id";

/// The next step for a server.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Act {
    /// Launch the server, with this new value of [`Launch::failures`].
    Launch(u32),
    /// Start to measure [`Observed::silence`].
    MeasureSilence,
    /// Write the driver's new state to the registry.
    Record(Progress),
    /// End the server. Its session fails with this error.
    Fail(String),
    /// End the server and its session, because the driver has not reported within [`REPORT_TIMEOUT`].
    FailUnreported,
    /// End the server for this reason. Its session continues in a new server.
    Replace(&'static str),
    /// Run warm-up statements on a server that has no session of its own.
    WarmUp,
    /// Try once to kill the driver with this id, and remove the server from the registry in any case.
    KillAndForget(String),
    /// Make the cluster manager kill the driver with this id. Once the driver is gone, remove the server from the
    /// registry.
    Kill(String),
    /// Remove the server from the registry.
    Forget,
}

/// Decides the next step for a server; `None` if there is nothing to do.
pub(super) fn next_act(server: &ServerRecord, observed: &Observed) -> Option<Act> {
    match server.state() {
        ServerState::Starting => starting(server, observed),
        ServerState::Ready => ready(server, observed),
        ServerState::Ending => ending(server, observed),
        ServerState::Unspecified => None,
    }
}

fn starting(server: &ServerRecord, observed: &Observed) -> Option<Act> {
    let launch = server.launch.as_ref();
    if let (Some(launch), Some(process)) = (launch, &observed.process)
        && launch.attempt == process.attempt
    {
        return launching(server, launch, process, observed);
    }
    if !observed.is_controller {
        return None;
    }
    let Some(launch) = launch else {
        return Some(start_launch(observed, 0));
    };
    let is_own = observed.has_launched_since_start;
    if !is_own && observed.is_launcher_up {
        return None;
    }
    let is_driver_gone = match (&server.driver, observed.silence) {
        (Some(_), None) => return Some(Act::MeasureSilence),
        (Some(_), Some(silence)) => silence > MAX_SILENCE,
        (None, _) => is_own || observed.time_since(launch.at_ms) > ADMISSION_TIMEOUT,
    };
    if !is_driver_gone {
        return None;
    }
    if server.is_elastic() && server.driver.is_some() {
        // The driver may still run, so it must count towards the group's maximum.
        return Some(Act::Replace("its driver has stopped reporting"));
    }
    Some(start_launch(observed, launch.failures))
}

/// Decides the next step for a starting server whose launch this node watches.
fn launching(
    server: &ServerRecord,
    launch: &Launch,
    process: &Process,
    observed: &Observed,
) -> Option<Act> {
    if let Some(exit) = &process.exit {
        let failures = launch.failures.saturating_add(1);
        let is_refused = exit.is_refusal && server.driver.is_none();
        // An elastic group counts its failed starts itself, and pauses between them.
        if is_refused || server.is_elastic() || failures >= MAX_FAILURES {
            return Some(Act::Fail(exit.reason.clone()));
        }
        return Some(start_launch(observed, failures));
    }
    if process.unreported > REPORT_TIMEOUT {
        return Some(Act::FailUnreported);
    }
    let Progress {
        submission,
        waits_for,
    } = &process.progress;
    let is_new = *submission != launch.submission || *waits_for != launch.waits_for;
    is_new.then(|| Act::Record(process.progress.clone()))
}

fn start_launch(observed: &Observed, failures: u32) -> Act {
    if !observed.has_master {
        let reason = "spark.launch.master is not set on the node that launches the server";
        return Act::Fail(reason.to_owned());
    }
    Act::Launch(failures)
}

fn ready(server: &ServerRecord, observed: &Observed) -> Option<Act> {
    let process = observed.process.as_ref();
    let has_exited = process.is_some_and(|process| process.is_driver && process.exit.is_some());
    if !observed.is_controller && !has_exited {
        return None;
    }
    if has_exited || observed.refused > Some(MAX_REFUSED) {
        return Some(Act::Replace("its driver has died"));
    }
    let limit = Some(MAX_UNREACHABLE);
    if observed.unreachable > limit && observed.silence > limit {
        return Some(Act::Replace("the machine of its driver cannot be reached"));
    }
    if server.is_elastic() && observed.down > Some(MAX_DOWN) {
        return Some(Act::Replace(
            "its driver is alive, but has been unable to run statements for minutes",
        ));
    }
    match &observed.defect {
        Some(_) if observed.silence > limit => {
            return Some(Act::Replace("its driver answers nothing"));
        }
        Some(it) if it.code == ErrorCode::SparkUnusable && !server.warm => {
            return Some(Act::Fail(it.problem.clone()));
        }
        _ => {}
    }
    let is_cold = server.session_id.is_empty() && !server.warm;
    // Without a submission id, nobody could confirm the server's termination, and only an operator could free its
    // locks.
    if is_cold && !observed.is_launcher_up && recorded_submission(server).is_empty() {
        return Some(Act::Replace(LOST_SUBMISSION));
    }
    is_cold.then_some(Act::WarmUp)
}

fn ending(server: &ServerRecord, observed: &Observed) -> Option<Act> {
    let age = observed.time_since(server.since_ms);
    let mut submission = recorded_submission(server);
    let mut is_responsible = observed.is_controller;
    if let Some(process) = &observed.process {
        if process.is_driver && process.exit.is_some() {
            return Some(Act::Forget);
        }
        if submission.is_empty() {
            // The cluster manager may have started the driver already, and only this node can read the driver's id.
            submission = &process.progress.submission;
            is_responsible = true;
        }
        if submission.is_empty() {
            return (!needs_process(server, observed)).then_some(Act::Forget);
        }
    }
    if runs_on_coordinator(submission) {
        let is_late = observed.is_launcher && age > END_TIMEOUT;
        let is_machine_gone =
            observed.is_controller && !observed.is_launcher_up && age > MAX_UNREACHABLE;
        return match (is_late, is_machine_gone) {
            (true, false) => Some(Act::Kill(submission.to_owned())),
            (true, true) => Some(Act::KillAndForget(submission.to_owned())),
            (false, true) => Some(Act::Forget),
            (false, false) => None,
        };
    }
    // True if no driver is known. If a driver reports this late, it is not admitted and ends by itself.
    let was_never_seen = server.driver.is_none() && submission.is_empty();
    let is_launcher_elsewhere = !observed.is_launcher && observed.is_launcher_up;
    let is_launcher_killing = is_launcher_elsewhere && age < SUBMISSION_TIMEOUT + KILL_TIMEOUT;
    if !is_responsible || was_never_seen && is_launcher_killing {
        return None;
    }
    if was_never_seen || observed.refused > Some(MAX_REFUSED) {
        return Some(Act::Forget);
    }
    let must_kill = server.driver.is_none() || age > END_TIMEOUT;
    must_kill.then(|| Act::Kill(submission.to_owned()))
}

/// Whether this node must go on watching its launch of a server.
pub(super) fn needs_process(server: &ServerRecord, observed: &Observed) -> bool {
    let Some(process) = &observed.process else {
        return false;
    };
    let is_running = process.exit.is_none();
    match server.state() {
        ServerState::Starting | ServerState::Unspecified => {
            let launch = server.launch.as_ref();
            is_running || launch.is_none_or(|launch| launch.attempt != process.attempt)
        }
        _ if process.is_driver => is_running,
        ServerState::Ready => false,
        // Until the registry has the driver's id, only this node knows it.
        ServerState::Ending => {
            let age = observed.time_since(server.since_ms);
            let may_print_id = is_running && age < SUBMISSION_TIMEOUT;
            let has_id = !process.progress.submission.is_empty();
            recorded_submission(server).is_empty() && (has_id || may_print_id)
        }
    }
}

fn recorded_submission(server: &ServerRecord) -> &str {
    let launch = server.launch.as_ref();
    launch.map_or("", |launch| launch.submission.as_str())
}

/// Decides about the spare servers of an exclusive group. Returns the ids of those that stay, and how many to launch.
pub(super) fn spares<'a>(
    servers: &[&'a ServerRecord],
    group: &ServerGroupSettings,
    is_current: impl Fn(&ServerRecord) -> bool,
) -> (Vec<&'a str>, usize) {
    let taken = servers
        .iter()
        .filter(|it| !it.session_id.is_empty())
        .count();
    let wanted = (group.spare as usize).max((group.min as usize).saturating_sub(taken));
    let current = servers.iter().filter(|it| it.is_spare() && is_current(it));
    let kept: Vec<&str> = current.take(wanted).map(|it| it.id.as_str()).collect();
    let headroom = (group.max as usize).saturating_sub(servers.len());
    let missing = headroom.min(wanted - kept.len());
    (kept, missing)
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::Driver;

    use super::*;

    /// The server of a session, and what its controller observes. The node that has launched it is gone. `facts`
    /// lists the differences from this; `age` is the time since the launch and since the last change of state. Times
    /// are in seconds.
    fn case(state: ServerState, facts: &str) -> (ServerRecord, Observed) {
        let mut server = ServerRecord {
            session_id: "alice".to_owned(),
            ..ServerRecord::default()
        };
        server.set_state(state);
        let mut launch = Launch::default();
        let mut observed = Observed {
            is_controller: true,
            has_master: true,
            ..Observed::default()
        };
        let mut process = Process::default();
        for fact in facts.split_whitespace() {
            let (name, value) = fact.split_once('=').unwrap_or((fact, ""));
            let number = value.parse().unwrap_or_default();
            let time = Duration::from_secs(number);
            match name {
                "age" => observed.now_ms = number * 1_000,
                "other-controller" => observed.is_controller = false,
                "no-master" => observed.has_master = false,
                "launched-here" => observed.is_launcher = true,
                "since-start" => observed.has_launched_since_start = true,
                "launcher-up" => observed.is_launcher_up = true,
                "refused" => observed.refused = Some(time),
                "unreachable" => observed.unreachable = Some(time),
                "silent" => observed.silence = Some(time),
                "spare" => server.session_id.clear(),
                "warm" => server.warm = true,
                "driver" => server.driver = Some(Driver::default()),
                "failures" => launch.failures = value.parse().unwrap(),
                "id" => launch.submission = value.to_owned(),
                "process-id" => launch.submission = format!("process {value}"),
                "prints-id" => process.progress.submission = value.to_owned(),
                "prints-wait" => process.progress.waits_for = value.to_owned(),
                "unreported" => process.unreported = time,
                "is-driver" => process.is_driver = true,
                "old-launch" => process.attempt = 7,
                "exit" | "refusal" => {
                    process.exit = Some(Exit {
                        is_refusal: name == "refusal",
                        reason: "why".to_owned(),
                    });
                }
                "new" | "submit" => {}
                unknown => panic!("{unknown}"),
            }
        }
        server.launch = (!facts.starts_with("new")).then_some(launch);
        observed.process = facts.starts_with("submit").then_some(process);
        (server, observed)
    }

    /// Each row: what happens, the facts for [`case`], and the next step.
    fn check(state: ServerState, rows: &[(&str, &str, Option<Act>)]) {
        for (what, facts, expected) in rows {
            let (server, observed) = case(state, facts);
            let act = next_act(&server, &observed);
            assert_eq!(act, *expected, "{what}: {facts}");
        }
    }

    fn launch(failures: u32) -> Option<Act> {
        Some(Act::Launch(failures))
    }

    fn fail(reason: &str) -> Option<Act> {
        Some(Act::Fail(reason.to_owned()))
    }

    fn record(submission: &str, waits_for: &str) -> Option<Act> {
        Some(Act::Record(Progress {
            submission: submission.to_owned(),
            waits_for: waits_for.to_owned(),
        }))
    }

    fn kill(submission: &str) -> Option<Act> {
        Some(Act::Kill(submission.to_owned()))
    }

    #[test]
    #[rustfmt::skip]
    fn a_server_is_relaunched_until_a_driver_reports() {
        const NO_MASTER: &str = "spark.launch.master is not set on the node that launches the server";
        let rows = [
            ("the controller launches it", "new", launch(0)),
            ("other nodes do not", "new other-controller", None),
            ("there is no cluster", "new no-master", fail(NO_MASTER)),
            ("its launcher is up", "age=999 launcher-up", None),
            ("its launcher has just died", "age=15", None),
            ("no driver has reported since", "age=16", launch(0)),
            ("others leave it", "age=16 other-controller", None),
            ("this node watches no launch", "since-start", launch(0)),
            ("a driver has reported", "age=99 driver", Some(Act::MeasureSilence)),
            ("it still reports", "driver silent=30", None),
            ("it is dead", "driver silent=31 failures=3", launch(3)),
            ("its launcher hears it", "driver silent=99 launcher-up", None),
        ];
        check(ServerState::Starting, &rows);
    }

    #[test]
    #[rustfmt::skip]
    fn the_status_of_spark_submit_decides_the_next_launch_step() {
        let rows = [
            ("it starts", "submit age=999 other-controller", None),
            ("it has an id", "submit prints-id=d-1", record("d-1", "")),
            ("it waits", "submit prints-wait=capacity", record("", "capacity")),
            ("nothing is new", "submit id=d-1 prints-id=d-1", None),
            ("the driver starts", "submit unreported=180", None),
            ("it cannot report", "submit unreported=181", Some(Act::FailUnreported)),
            ("Spark refuses", "submit refusal", fail("why")),
            ("the driver came and died", "submit refusal driver", launch(1)),
            ("the driver dies", "submit exit", launch(1)),
            ("the tenth driver dies", "submit exit failures=9", fail("why")),
            ("it was an older one", "submit exit old-launch", None),
        ];
        check(ServerState::Starting, &rows);
    }

    #[test]
    #[rustfmt::skip]
    fn a_lost_driver_is_replaced() {
        let died = || Some(Act::Replace("its driver has died"));
        let lost = Some(Act::Replace("the machine of its driver cannot be reached"));
        let rows = [
            ("it works", "age=999 silent=999", None),
            ("its port is just closed", "refused=1", None),
            ("its port stays closed", "refused=2", died()),
            ("others leave it", "refused=2 other-controller", None),
            ("its process ends", "submit is-driver exit other-controller", died()),
            ("spark-submit ends", "submit exit", None),
            ("the network is down", "unreachable=60 silent=99", None),
            ("its machine is gone", "unreachable=61 silent=61", lost),
            ("it still reports", "unreachable=99 silent=2", None),
            ("no session has it yet", "spare id=d-1", Some(Act::WarmUp)),
            ("its id is lost", "spare", Some(Act::Replace(LOST_SUBMISSION))),
            ("it is warm", "spare warm", None),
            ("others leave it cold", "spare other-controller", None),
        ];
        check(ServerState::Ready, &rows);
    }

    #[test]
    #[rustfmt::skip]
    fn a_driver_that_does_not_exit_is_killed() {
        let (kill_process, kill_and_forget) = (Act::Kill("process 7".into()), Act::KillAndForget("process 7".into()));
        let rows = [
            // The driver runs on the machine of a coordinator.
            ("its process has ended", "submit is-driver exit", Some(Act::Forget)),
            ("it may end", "process-id=7 launched-here age=15", None),
            ("it hangs", "process-id=7 launched-here age=16", Some(kill_process)),
            ("nothing helps", "process-id=7 launched-here age=61", Some(kill_and_forget)),
            ("its node is up", "process-id=7 launcher-up age=99", None),
            ("its node has just died", "process-id=7 age=60", None),
            ("its node is gone", "process-id=7 age=61", Some(Act::Forget)),
            ("others leave it", "process-id=7 age=61 other-controller", None),
            // The driver runs in a cluster.
            ("it may get an id", "submit age=59", None),
            ("it gets no id", "submit age=60", Some(Act::Forget)),
            ("it can get no id", "submit exit", Some(Act::Forget)),
            ("only this node has the id", "submit prints-id=d other-controller", kill("d")),
            ("it was never launched", "new", Some(Act::Forget)),
            ("its launcher kills it", "launcher-up age=119", None),
            ("its launcher has killed it", "launcher-up age=120", Some(Act::Forget)),
            ("the controller kills it", "id=d launcher-up", kill("d")),
            ("others do not", "id=d age=99 other-controller", None),
            ("it may end", "id=d driver age=15", None),
            ("it hangs", "id=d driver age=16", kill("d")),
            ("its port is closed", "id=d driver refused=2", Some(Act::Forget)),
        ];
        check(ServerState::Ending, &rows);
    }

    #[test]
    #[rustfmt::skip]
    fn a_spark_submit_process_is_kept_only_while_needed() {
        use ServerState::{Ending, Ready, Starting};
        for (what, state, facts, is_needed) in [
            ("it starts a driver", Starting, "submit", true),
            ("it has ended", Starting, "submit exit", false),
            ("another node goes on", Starting, "submit exit old-launch", true),
            ("the driver has reported", Ready, "submit", false),
            ("it is the driver", Ready, "submit is-driver", true),
            ("the driver has died", Ready, "submit is-driver exit", false),
            ("the driver must end", Ending, "submit is-driver", true),
            ("the driver has ended", Ending, "submit is-driver exit", false),
            ("the driver's id is known", Ending, "submit id=d prints-id=d", false),
            ("it alone has the id", Ending, "submit exit prints-id=d age=99", true),
            ("it may print the id", Ending, "submit age=59", true),
            ("it prints no id", Ending, "submit age=60", false),
        ] {
            let (server, observed) = case(state, facts);
            let needs = needs_process(&server, &observed);
            assert_eq!(needs, is_needed, "{what}: {facts}");
        }
    }

    #[test]
    fn spare_servers_keep_the_group_size_within_min_and_max() {
        let server = |facts| case(ServerState::Ready, facts).0;
        let (taken, spare, outdated) = (server(""), server("spare warm"), server("spare"));
        let group = ServerGroupSettings {
            min: 2,
            max: 3,
            spare: 1,
            ..ServerGroupSettings::default()
        };
        for (servers, kept, missing) in [
            (vec![], 0, 2),
            (vec![&taken, &spare], 1, 0),
            (vec![&taken, &spare, &spare], 1, 0),
            (vec![&taken, &outdated], 0, 1),
            (vec![&taken, &taken, &taken], 0, 0),
        ] {
            let decided = spares(&servers, &group, |it| it.warm);
            assert_eq!((decided.0.len(), decided.1), (kept, missing), "{servers:?}");
        }
    }

    #[test]
    fn a_shared_server_that_is_down_too_long_is_replaced() {
        let (mut server, mut observed) = case(ServerState::Ready, "spare warm");
        server.set_kind(libra_proto::registry::ServerKind::Elastic);
        observed.down = Some(MAX_DOWN);
        assert_eq!(next_act(&server, &observed), None);
        observed.down = Some(MAX_DOWN * 2);
        assert!(matches!(
            next_act(&server, &observed),
            Some(Act::Replace(_))
        ));
    }

    #[test]
    fn an_unresponsive_server_is_replaced_only_if_its_driver_is_silent_too() {
        let (server, mut observed) = case(ServerState::Ready, "");
        observed.defect = Some(Defect::stopped("it answers nothing"));
        observed.silence = Some(Duration::from_secs(2));
        assert_eq!(next_act(&server, &observed), None);
        observed.silence = Some(MAX_UNREACHABLE * 2);
        assert!(matches!(
            next_act(&server, &observed),
            Some(Act::Replace(_))
        ));
    }
}
