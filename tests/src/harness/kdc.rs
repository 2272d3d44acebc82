//! A Kerberos realm as a process: MIT's `krb5kdc`, which `tests/run` fetches.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use tokio::net::TcpStream;
use uuid::Uuid;

use super::ports::free_port;
use super::process::{GroupProcess, Signal};
use super::wait::until;

const STARTED_WITHIN: Duration = Duration::from_secs(40);

/// A running KDC on 127.0.0.1. Principals are named without the realm, and created when they are first used.
#[derive(Debug)]
pub struct Kdc {
    process: Option<GroupProcess>,
    realm: String,
    port: u16,
    /// The unpacked packages.
    home: PathBuf,
    libraries: PathBuf,
    directory: TempDir,
}

impl Kdc {
    /// The realm of [`Self::start`].
    pub const REALM: &str = "LIBRA.TEST";

    /// # Errors
    /// If the KDC is missing, or does not listen in time.
    pub async fn start() -> Result<Self> {
        Self::start_realm(Self::REALM).await
    }

    /// As [`Self::start`], for a realm of another name.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_realm(realm: &str) -> Result<Self> {
        let home: PathBuf = std::env::var("LIBRA_TEST_KERBEROS")
            .context("LIBRA_TEST_KERBEROS: run `tests/run stub`")?
            .into();
        let libraries = home.join(format!("usr/lib/{}-linux-gnu", std::env::consts::ARCH));
        let mut kdc = Self {
            process: None,
            realm: realm.to_owned(),
            port: free_port()?,
            home,
            libraries,
            directory: tempfile::tempdir()?,
        };
        kdc.configure(&[])?;
        kdc.run("sbin/kdb5_util", &["create", "-s", "-P", "master-secret"])?;
        kdc.restart().await?;
        Ok(kdc)
    }

    fn configure(&self, others: &[&Self]) -> Result<()> {
        let (realm, port) = (&self.realm, self.port);
        let (directory, libraries) = (self.directory.path().display(), self.libraries.display());
        let realms: Vec<_> = (others.iter().chain([&self]))
            .map(|kdc| format!("{} = {{\n kdc = 127.0.0.1:{}\n}}\n", kdc.realm, kdc.port))
            .collect();
        let home_realm = &others.first().unwrap_or(&self).realm;
        let clients = format!(
            "[libdefaults]\n\
             default_realm = {realm}\n\
             dns_lookup_kdc = false\n\
             dns_lookup_realm = false\n\
             dns_canonicalize_hostname = false\n\
             qualify_shortname = \"\"\n\
             rdns = false\n\
             udp_preference_limit = 1\n\
             forwardable = true\n\
             [realms]\n{}\
             [domain_realm]\n\
             localhost = {home_realm}\n",
            realms.concat()
        );
        // No UDP: only the TCP port is known to be free.
        let server = format!(
            "[kdcdefaults]\n\
             kdc_listen = \"\"\n\
             kdc_tcp_listen = 127.0.0.1:{port}\n\
             [realms]\n\
             {realm} = {{\n\
             database_name = {directory}/principal\n\
             key_stash_file = {directory}/stash\n\
             max_life = 10h\n\
             max_renewable_life = 7d\n\
             supported_enctypes = aes256-cts-hmac-sha1-96:normal aes128-cts-hmac-sha1-96:normal\n\
             }}\n\
             [dbmodules]\n\
             db_module_dir = {libraries}/krb5/plugins/kdb\n\
             [logging]\n\
             kdc = STDERR\n"
        );
        fs::write(self.config(), clients)?;
        Ok(fs::write(self.directory.path().join("kdc.conf"), server)?)
    }

    /// The `krb5.conf` of this realm, for `KRB5_CONFIG` and `-Djava.security.krb5.conf`.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.directory.path().join("krb5.conf")
    }

    /// The settings of a node that accepts tokens, and the tickets of this realm. It also needs `KRB5_CONFIG`.
    #[must_use]
    pub fn settings(&self, keytab: &Path) -> [(&'static str, String); 3] {
        [
            ("libra.security.authentication", "token,kerberos".to_owned()),
            (
                "libra.security.kerberos.keytab",
                keytab.display().to_string(),
            ),
            ("libra.security.kerberos.realms", self.realm.clone()),
        ]
    }

    /// A program of MIT Kerberos for this realm, such as `bin/kvno`.
    #[must_use]
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.home.join("usr").join(program));
        command
            .env("LD_LIBRARY_PATH", &self.libraries)
            .env("KRB5_CONFIG", self.config())
            .env("KRB5_KDC_PROFILE", self.directory.path().join("kdc.conf"))
            .current_dir(&self.directory);
        command
    }

    fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        let output = self.command(program).args(arguments).output()?;
        ensure!(
            output.status.success(),
            "{program} {arguments:?}: {output:?}"
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a command of `kadmin`, such as `["delprinc", "alice"]`. Returns its output.
    ///
    /// # Errors
    /// If it fails.
    pub fn admin(&self, arguments: &[&str]) -> Result<String> {
        self.run("sbin/kadmin.local", arguments)
    }

    /// A new keytab with the current keys of these principals, such as `HTTP/localhost`. Earlier keytabs stay valid.
    ///
    /// # Errors
    /// If `kadmin` fails.
    pub fn keytab(&self, principals: &[&str]) -> Result<PathBuf> {
        let known = self.admin(&["listprincs"])?;
        let file = format!("{}.keytab", Uuid::new_v4());
        for principal in principals {
            let full = format!("{principal}@{}", self.realm);
            if !known.lines().any(|line| line == full) {
                self.admin(&["addprinc", "-randkey", principal])?;
            }
        }
        self.admin(&[&["ktadd", "-norandkey", "-k", &file], principals].concat())?;
        Ok(self.directory.path().join(file))
    }

    /// Gives a principal keys of the next version. New tickets for it need a new keytab.
    ///
    /// # Errors
    /// If there is no such principal.
    pub fn new_key_version(&self, principal: &str) -> Result<()> {
        self.admin(&["cpw", "-randkey", principal]).map(drop)
    }

    /// A new ticket cache with a ticket of this principal, for `KRB5CCNAME`.
    ///
    /// # Errors
    /// If the KDC is down.
    pub fn ticket(&self, principal: &str) -> Result<PathBuf> {
        self.ticket_lasting(principal, Duration::from_hours(10))
    }

    /// As [`Self::ticket`], with a life of whole seconds.
    ///
    /// # Errors
    /// If the KDC is down.
    pub fn ticket_lasting(&self, principal: &str, life: Duration) -> Result<PathBuf> {
        let keytab = self.keytab(&[principal])?.display().to_string();
        let (file, life) = (format!("{}.cache", Uuid::new_v4()), life.as_secs());
        let life = format!("{life}s");
        let arguments = ["-kt", &keytab, "-c", &file, "-l", &life, principal];
        self.run("bin/kinit", &arguments)?;
        Ok(self.directory.path().join(file))
    }

    /// Lets the users of `other` get tickets for the services on `localhost` of this realm.
    ///
    /// # Errors
    /// If `kadmin` fails.
    pub fn trust(&self, other: &Self) -> Result<()> {
        let principal = format!("krbtgt/{}@{}", self.realm, other.realm);
        for kdc in [self, other] {
            kdc.admin(&["addprinc", "-pw", "trust-secret", &principal])?;
        }
        other.configure(&[self])
    }

    /// Sends a signal to the KDC, such as one that makes it hang.
    ///
    /// # Errors
    /// If it is stopped.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        self.process.as_ref().context("no KDC")?.signal(signal)
    }

    /// Kills the KDC. Its principals stay.
    pub fn stop(&mut self) {
        self.process = None;
    }

    /// Starts the KDC anew, on the same port.
    ///
    /// # Errors
    /// If it does not listen in time.
    pub async fn restart(&mut self) -> Result<()> {
        self.stop();
        let (mut serve, port) = (self.command("sbin/krb5kdc"), self.port);
        serve.arg("-n");
        let process = GroupProcess::start("krb5kdc", serve, &self.directory.path().join("log"))?;
        until("the KDC to listen", STARTED_WITHIN, || async {
            Ok(TcpStream::connect(("127.0.0.1", port)).await.is_ok())
        })
        .await
        .with_context(|| process.tail(20))?;
        self.process = Some(process);
        Ok(())
    }
}
