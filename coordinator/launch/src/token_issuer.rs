//! Gets the delegation tokens with which servers and batches reach Hadoop as their users.
//!
//! Only Java speaks Hadoop's protocols, so each coordinator runs one small JVM: `TokenIssuer.java` of the plug-in. It has
//! the keytab, and answers each line of JSON on its standard input with one on its standard output.
//!
//! **Invariant:** tokens are neither logged nor proposed to the registry.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use libra_api::HadoopTokens;
use libra_config::{Config, DeployMode, Launch, Manager};
use libra_service::{ComponentHealth, HealthProbe, TokenSource};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::time::{Instant, sleep, timeout};

use crate::plugin::{file_url, plugin_jar};
use crate::programs::{EXEC_SCRIPT, command, new_private_file};
use crate::settings::properties;
use crate::{Conf, spark_log};

/// The environment variable that names Hadoop's token file.
pub(crate) const TOKEN_FILE: &str = "HADOOP_TOKEN_FILE_LOCATION";
const MAIN_CLASS: &str = "org.libra.spark.TokenIssuer";
/// Prefixes of the Spark settings that locate Hadoop's services. A session's settings are never used.
const SETTINGS: [&str; 2] = ["spark.hadoop.", "spark.hive."];
/// The JVM is replaced if an answer takes longer. This includes its start.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(90);
/// An answer is cached for this long, so that no driver can flood Hadoop with requests.
const REPEAT_FOR: Duration = Duration::from_secs(10);
/// The maximum interval between two checks. Each check creates tokens in Hadoop, which stay until they expire.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// A user's failure is reported for this long.
const REPORT_FOR: Duration = Duration::from_secs(600);
/// A driver gets new tokens at least this often in their maximum lifetime. So one renewal may fail.
const RENEWALS_PER_LIFETIME: u64 = 3;

/// Whose tokens are wanted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", content = "name", rename_all = "camelCase")]
pub(crate) enum Owner {
    /// Libra's own principal, after a new login with the keytab.
    Libra,
    User(String),
    /// The user who owns an application of YARN: its id, a space, and a tag that it must have.
    OfApplication(String),
}

/// Why there are no tokens.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Failure {
    problem: String,
    cure: String,
    /// Hadoop has refused this user, and would do so again.
    pub(crate) is_refusal: bool,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. An operator can help: {}", self.problem, self.cure)
    }
}

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Tokens {
    /// Hadoop's token file, in Base64.
    file: String,
    lifetime_seconds: u64,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Answer {
    Tokens(Tokens),
    Failure(Failure),
}

type Outcome = Result<Tokens, Failure>;

/// A node's source of Hadoop's delegation tokens. Clones share one JVM.
#[derive(Clone)]
pub struct TokenIssuer(Arc<Shared>);

struct Shared {
    launch: Launch,
    conf: Conf,
    /// The arguments of [`MAIN_CLASS`].
    arguments: Vec<String>,
    /// The kinds of drivers that run users' code on this machine, where the keytab is. Empty if there are none.
    local_drivers: Vec<&'static str>,
    directory: PathBuf,
    process: Arc<tokio::sync::Mutex<Option<Process>>>,
    outcomes: Mutex<BTreeMap<Owner, (Instant, Outcome)>>,
}

struct Process {
    requests: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    _child: Child,
}

impl fmt::Debug for TokenIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenIssuer").finish_non_exhaustive()
    }
}

impl TokenIssuer {
    /// Returns `None` unless servers and batches run as their users. The JVM starts with the first request.
    pub fn new(config: &Config) -> Option<Self> {
        let (spark, launch) = (&config.spark, &config.spark.launch);
        let hadoop = Some(&launch.hadoop).filter(|it| it.runs_as_user())?;
        let batches = config.batch_launch()?;
        let mut conf = spark.catalog.conf();
        conf.extend(launch.conf_of_driver(&spark.conf, &Conf::new()));
        conf.retain(|key, _| SETTINGS.iter().any(|it| key.starts_with(it)));
        let is_yarn = |it: &Launch| it.manager() == Some(Manager::Yarn);
        let has_yarn = is_yarn(&batches) || spark.server_launches().any(|it| is_yarn(&it));
        let mut arguments = vec![
            hadoop.principal.clone()?,
            hadoop.keytab.as_ref()?.display().to_string(),
            has_yarn.to_string(),
        ];
        arguments.extend(hadoop.file_systems.iter().cloned());
        let drivers = [
            (
                "servers",
                spark
                    .server_launches()
                    .any(|it| it.deploy_mode() == DeployMode::Client),
            ),
            ("batches", batches.runs_batches_on_coordinator()),
        ];
        Some(Self(Arc::new(Shared {
            launch: launch.clone(),
            conf,
            arguments,
            local_drivers: drivers.iter().filter(|it| it.1).map(|it| it.0).collect(),
            directory: libra_service::plugin::directory(config),
            process: Arc::default(),
            outcomes: Mutex::default(),
        })))
    }

    /// Returns the contents of a token file of Hadoop.
    pub(crate) async fn token_file(&self, owner: Owner) -> Result<Vec<u8>, Failure> {
        let tokens = self.issue(owner).await?;
        BASE64_STANDARD.decode(tokens.file).map_err(own_failure)
    }

    /// Checks the login and the proxy rule again and again, for the health component `hadoop`. `sample_user` names a user
    /// for whom Hadoop should let Libra act. Never returns.
    pub async fn keep_checking(self, sample_user: impl Fn() -> Option<String>) {
        let interval = CHECK_INTERVAL.min(self.0.launch.hadoop.renew);
        loop {
            let is_due = |owner: &Owner| match self.0.outcomes.lock().get(owner) {
                Some((at, Ok(_))) => at.elapsed() >= interval,
                // An operator should soon see that a remedy has worked.
                Some((_, Err(_))) | None => true,
            };
            for owner in [Some(Owner::Libra), sample_user().map(Owner::User)] {
                if let Some(owner) = owner.filter(is_due) {
                    let _ = self.issue(owner).await;
                }
            }
            sleep(REPEAT_FOR).await;
        }
    }

    async fn issue(&self, owner: Owner) -> Outcome {
        let mut process = Arc::clone(&self.0.process).lock_owned().await;
        if let Some((at, outcome)) = self.0.outcomes.lock().get(&owner)
            && at.elapsed() < REPEAT_FOR
        {
            return outcome.clone();
        }
        let shared = Arc::clone(&self.0);
        // A task reads the answer even if the caller gives up. Otherwise the next caller would get this answer.
        let asking = tokio::spawn(async move {
            let answer = timeout(ANSWER_TIMEOUT, shared.ask(&mut process, &owner)).await;
            let outcome = match answer.unwrap_or_else(|late| Err(late.into())) {
                Ok(Answer::Tokens(tokens)) => Ok(tokens),
                Ok(Answer::Failure(failure)) => Err(failure),
                Err(error) => {
                    *process = None;
                    let output = std::fs::read_to_string(shared.file("out")).unwrap_or_default();
                    Err(own_failure(format!(
                        "{error}; {}",
                        spark_log::reason(&output)
                    )))
                }
            };
            shared.record(owner, outcome.clone());
            outcome
        });
        asking.await.map_err(own_failure)?
    }
}

impl Shared {
    async fn ask(&self, process: &mut Option<Process>, owner: &Owner) -> io::Result<Answer> {
        let process = match process {
            Some(process) => process,
            None => process.insert(self.start().await?),
        };
        let request = format!("{}\n", serde_json::to_string(owner)?);
        process.requests.write_all(request.as_bytes()).await?;
        while let Some(line) = process.answers.next_line().await? {
            // `spark-env.sh` and the JVM can print other lines.
            if let Ok(answer) = serde_json::from_str(&line) {
                return Ok(answer);
            }
        }
        Err(io::Error::other("it has ended"))
    }

    async fn start(&self) -> io::Result<Process> {
        // Only drivers use a jar at a URL, because this machine might need tokens to read it.
        let jar = match self.launch.jar.as_ref().filter(|it| it.starts_with('/')) {
            Some(jar) => PathBuf::from(jar),
            None => {
                let built = plugin_jar(&self.directory, &self.launch.spark_home, true).await;
                built.map_err(io::Error::other)?
            }
        };
        std::fs::create_dir_all(&self.directory)?;
        let settings = self.file("properties");
        new_private_file(&settings)?.write_all(properties(&self.conf).as_bytes())?;
        // `spark-submit` knows the directories with Hadoop's configuration. The program starts no Spark.
        let mut child = command(&self.launch, EXEC_SCRIPT)
            .arg(self.launch.spark_home.join("bin/spark-submit"))
            .args(["--master", "local", "--driver-memory", "256m"])
            .args([
                "--driver-java-options",
                "-XX:+UseSerialGC -XX:TieredStopAtLevel=1",
            ])
            .args(["--class", MAIN_CLASS, "--properties-file"])
            .arg(settings)
            .arg(file_url(&jar))
            .args(&self.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(new_private_file(&self.file("out"))?)
            .kill_on_drop(true)
            .spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (requests, answers) = pipes.ok_or_else(|| io::Error::other("it has no pipes"))?;
        Ok(Process {
            requests,
            answers: BufReader::new(answers).lines(),
            _child: child,
        })
    }

    fn file(&self, ending: &str) -> PathBuf {
        self.directory.join(format!("token-issuer.{ending}"))
    }

    fn record(&self, owner: Owner, outcome: Outcome) {
        let mut outcomes = self.outcomes.lock();
        let problem = |it: &Outcome| it.as_ref().err().map(ToString::to_string);
        let before = outcomes.get(&owner).and_then(|(_, it)| problem(it));
        if let Some(problem) = problem(&outcome).filter(|it| Some(it) != before.as_ref()) {
            tracing::warn!(?owner, problem, "cannot get tokens from Hadoop");
        }
        outcomes.retain(|_, (at, _)| at.elapsed() < REPORT_FOR);
        outcomes.insert(owner, (Instant::now(), outcome));
    }
}

fn own_failure(error: impl fmt::Display) -> Failure {
    Failure {
        problem: format!("the token issuer does not answer: {error}"),
        cure: "check spark.launch.spark-home, and read servers/token-issuer.out in the node's data directory".to_owned(),
        is_refusal: false,
    }
}

#[async_trait]
impl TokenSource for TokenIssuer {
    async fn tokens_of(&self, user: &str) -> Option<HadoopTokens> {
        let tokens = self.issue(Owner::User(user.to_owned())).await.ok()?;
        let configured = self.0.launch.hadoop.renew.as_secs();
        Some(HadoopTokens {
            tokens: tokens.file,
            renew_in_seconds: configured.min(tokens.lifetime_seconds / RENEWALS_PER_LIFETIME),
            coordinators: Vec::new(),
        })
    }
}

impl HealthProbe for TokenIssuer {
    fn name(&self) -> &'static str {
        "hadoop"
    }

    /// Down if Libra gets no tokens of its own. `doctor` reads the details.
    fn check(&self) -> Option<ComponentHealth> {
        let outcomes = self.0.outcomes.lock();
        let (_, own) = outcomes.get(&Owner::Libra)?;
        let users = outcomes
            .iter()
            .filter_map(|(owner, (_, outcome))| matches!(owner, Owner::User(_)).then_some(outcome));
        let health = ComponentHealth {
            up: own.is_ok(),
            ..ComponentHealth::default()
        };
        let health = health
            .with("hasCheckedProxyRule", users.clone().next().is_some())
            .with("localDrivers", self.0.local_drivers.join(" and "));
        let failure = [own]
            .into_iter()
            .chain(users)
            .find_map(|it| it.as_ref().err());
        Some(match failure {
            Some(it) => health.with("problem", &*it.problem).with("cure", &*it.cure),
            None => health,
        })
    }
}
