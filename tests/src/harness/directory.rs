//! An LDAP directory as a process: OpenLDAP's `slapd`, which `tests/run` fetches.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use ldap3::{Ldap, LdapConnAsync, Mod};
use tempfile::TempDir;
use tokio::net::TcpStream;

use super::ports::free_port;
use super::process::GroupProcess;
use super::tls::Certificates;
use super::wait::until;

const STARTED_WITHIN: Duration = Duration::from_secs(40);
/// The `cn` and `uid` of each user. Bob's entry has a name that needs escaping in a filter.
const USERS: [(&str, &str); 8] = [
    ("Alice", "alice"),
    ("Bob (Sales)", "bob"),
    ("Administrator", "admin"),
    ("First Twin", "twin"),
    ("Second Twin", "twin"),
    ("Carol", "Carol.Smith"),
    ("Dora", "dora"),
    ("Searcher", "searcher"),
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

dn: cn=chess,ou=groups,dc=example
objectClass: posixGroup
gidNumber: 2
cn: chess
cn: libra-admins
memberUid: Carol.Smith

dn: cn=readers,ou=groups,dc=example
objectClass: groupOfNames
member: cn=Dora,ou=people,dc=example

dn: ou=clubs,ou=groups,dc=example
objectClass: organizationalUnit

dn: cn=libra-admins,ou=clubs,ou=groups,dc=example
objectClass: groupOfNames
member: cn=Carol,ou=people,dc=example
";

/// A running directory with the users `alice` (group `analysts`), `bob` (`sales` and `staff`), `Carol.Smith` (`chess`)
/// and `dora` (`readers`). Their passwords are `alice-password` and so on. `searcher` may search, with a size limit of 1.
#[derive(Debug)]
pub struct Directory {
    /// The address without TLS. [`Self::settings`] has the one with TLS.
    pub plain_url: String,
    /// Stop or kill it for an outage.
    pub process: GroupProcess,
    url: String,
    certificates: Certificates,
    _directory: TempDir,
}

impl Directory {
    /// # Errors
    /// If `slapd` is missing, or does not listen in time.
    pub async fn start() -> Result<Self> {
        let home =
            std::env::var("LIBRA_TEST_SLAPD").context("LIBRA_TEST_SLAPD: run `tests/run stub`")?;
        let (directory, certificates) = (tempfile::tempdir()?, Certificates::new(&[]).await?);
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
             sizelimit 1\n\
             access to * by dn=cn=Searcher,ou=people,dc=example read by * auth\n"
        );
        let users = USERS.map(|(cn, uid)| {
            format!(
                "\ndn: cn={cn},ou=people,dc=example\nobjectClass: person\nobjectClass: uidObject\n\
                 sn: {cn}\nuid: {uid}\nuserPassword: {uid}-password\n"
            )
        });
        fs::write(directory.path().join("slapd.conf"), config)?;
        fs::write(
            directory.path().join("entries"),
            ENTRIES.to_owned() + &users.concat(),
        )?;
        let slapd = |arguments: &[&str]| {
            let mut command = Command::new(format!("{home}/slapd"));
            command
                .args(arguments)
                .args(["-f", "slapd.conf"])
                .current_dir(&directory);
            command
        };
        let added = slapd(&["-T", "add", "-l", "entries"]).output()?;
        ensure!(added.status.success(), "{added:?}");
        let port = free_port()?;
        let plain_url = format!("ldap://127.0.0.1:{}", free_port()?);
        let url = format!("ldaps://127.0.0.1:{port}");
        let serve = slapd(&["-d", "stats", "-h", &format!("{plain_url} {url}")]);
        let process = GroupProcess::start("slapd", serve, &directory.path().join("log"))?;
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
            _directory: directory,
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

    async fn connect(&self) -> Result<Ldap> {
        let (connection, mut ldap) = LdapConnAsync::new(&self.plain_url).await?;
        tokio::spawn(connection.drive());
        ldap.simple_bind("cn=libra,dc=example", "bind-secret")
            .await?
            .success()?;
        Ok(ldap)
    }

    /// Changes the password of the user with this `cn`.
    ///
    /// # Errors
    /// If there is no such user.
    pub async fn set_password(&self, cn: &str, password: &str) -> Result<()> {
        let (dn, change) = (
            format!("cn={cn},ou=people,dc=example"),
            Mod::Replace("userPassword", [password].into()),
        );
        self.connect()
            .await?
            .modify(&dn, vec![change])
            .await?
            .success()?;
        Ok(())
    }

    /// Deletes the user with this `cn`.
    ///
    /// # Errors
    /// If there is no such user.
    pub async fn delete_user(&self, cn: &str) -> Result<()> {
        let dn = format!("cn={cn},ou=people,dc=example");
        self.connect().await?.delete(&dn).await?.success()?;
        Ok(())
    }

    /// How many passwords the directory has refused. Real directories lock an account after a few.
    ///
    /// # Errors
    /// If its log cannot be read.
    pub fn refused_passwords(&self) -> Result<usize> {
        Ok(self.process.printed()?.matches(" err=49 ").count())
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
