//! An LDAP directory as a process: OpenLDAP's `slapd`, which `tests/run` fetches.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use tokio::net::TcpStream;

use super::ports::free_port;
use super::process::GroupProcess;
use super::tls::Certificates;
use super::wait::until;

const STARTED_WITHIN: Duration = Duration::from_secs(40);
/// The `cn` and `uid` of each user. Bob's entry has a name that needs escaping in a filter.
const USERS: [(&str, &str); 5] = [
    ("Alice", "alice"),
    ("Bob (Sales)", "bob"),
    ("Administrator", "admin"),
    ("First Twin", "twin"),
    ("Second Twin", "twin"),
];
const ENTRIES: &str = "\
dn: dc=example
objectClass: domain

dn: ou=people,dc=example
objectClass: organizationalUnit

dn: ou=groups,dc=example
objectClass: organizationalUnit

dn: cn=analysts,ou=groups,dc=example
objectClass: groupOfNames
member: cn=Alice,ou=people,dc=example

dn: cn=sales,ou=groups,dc=example
objectClass: groupOfUniqueNames
uniqueMember: cn=Bob (Sales),ou=people,dc=example

dn: cn=staff,ou=groups,dc=example
objectClass: posixGroup
gidNumber: 1
memberUid: bob
";

/// A running directory with the users `alice` (group `analysts`) and `bob` (`sales` and `staff`). Their passwords are
/// `alice-password` and `bob-password`.
#[derive(Debug)]
pub struct Directory {
    /// The address without TLS. [`Self::settings`] has the one with TLS.
    pub plain_url: String,
    /// Stop or kill it for an outage.
    pub process: GroupProcess,
    url: String,
    certificates: Certificates,
    _folder: TempDir,
}

impl Directory {
    /// # Errors
    /// If `slapd` is missing, or does not listen in time.
    pub async fn start() -> Result<Self> {
        let home =
            std::env::var("LIBRA_TEST_SLAPD").context("LIBRA_TEST_SLAPD: run `tests/run stub`")?;
        let (folder, certificates) = (tempfile::tempdir()?, Certificates::new(&[]).await?);
        let [certificate, key] = ["node-1", "node-1-key"].map(|name| certificates.file(name));
        // With `bind_anon_dn`, the directory does not refuse empty passwords for Libra.
        let config = format!(
            "include \"{home}/etc/ldap/schema/core.schema\"\n\
             include \"{home}/etc/ldap/schema/cosine.schema\"\n\
             include \"{home}/etc/ldap/schema/nis.schema\"\n\
             TLSCertificateFile {certificate:?}\n\
             TLSCertificateKeyFile {key:?}\n\
             allow bind_anon_dn\n\
             database ldif\n\
             directory .\n\
             suffix dc=example\n\
             rootdn cn=libra,dc=example\n\
             rootpw bind-secret\n\
             access to * by * auth\n"
        );
        let users = USERS.map(|(cn, uid)| {
            format!(
                "\ndn: cn={cn},ou=people,dc=example\nobjectClass: person\nobjectClass: uidObject\n\
                 sn: {cn}\nuid: {uid}\nuserPassword: {uid}-password\n"
            )
        });
        fs::write(folder.path().join("slapd.conf"), config)?;
        fs::write(
            folder.path().join("entries"),
            ENTRIES.to_owned() + &users.concat(),
        )?;
        let slapd = |arguments: &[&str]| {
            let mut command = Command::new(format!("{home}/slapd"));
            command
                .args(arguments)
                .args(["-f", "slapd.conf"])
                .current_dir(&folder);
            command
        };
        let added = slapd(&["-T", "add", "-l", "entries"]).output()?;
        ensure!(added.status.success(), "{added:?}");
        let port = free_port()?;
        let plain_url = format!("ldap://127.0.0.1:{}", free_port()?);
        let url = format!("ldaps://127.0.0.1:{port}");
        let serve = slapd(&["-d", "stats", "-h", &format!("{plain_url} {url}")]);
        let process = GroupProcess::start("slapd", serve, &folder.path().join("log"))?;
        until("slapd to listen", STARTED_WITHIN, || async {
            Ok(TcpStream::connect(("127.0.0.1", port)).await.is_ok())
        })
        .await
        .with_context(|| process.tail(20))?;
        Ok(Self {
            plain_url,
            process,
            url,
            certificates,
            _folder: folder,
        })
    }

    /// The settings of a node that accepts tokens, and the passwords of this directory.
    #[must_use]
    pub fn settings(&self) -> [(&'static str, String); 7] {
        let ca = self.certificates.file("node-ca").display().to_string();
        [
            ("libra.security.authentication", "token,ldap"),
            ("libra.security.ldap.url", &self.url),
            ("libra.security.ldap.ca", &ca),
            ("libra.security.ldap.bind-dn", "cn=libra,dc=example"),
            ("libra.security.ldap.bind-password", "bind-secret"),
            ("libra.security.ldap.user-base", "ou=people,dc=example"),
            ("libra.security.ldap.group-base", "ou=groups,dc=example"),
        ]
        .map(|(key, value)| (key, value.to_owned()))
    }

    /// How often the directory was asked for this user.
    ///
    /// # Errors
    /// If its log cannot be read.
    pub fn lookups(&self, user: &str) -> Result<usize> {
        let search = format!("filter=\"(uid={user})\"");
        Ok(self.process.printed()?.matches(&search).count())
    }
}
