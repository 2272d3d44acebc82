//! `libra admin certificates create` makes the certificates to which the settings `libra.tls` refer.
//!
//! While a CA is being replaced, clients that trust only the old CA also accept new certificates: each certificate
//! file also contains the new CA's certificate, signed by the old CA.
//!
//! **Invariant:** one file contains a CA's key and all its certificates, also during a replacement. The file is
//! replaced atomically, so an interrupted command can be repeated, and no key is lost.

use std::fs::{self, Permissions};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Datelike as _, Days, Utc};
use clap::{Args, Subcommand};
use libra_proto::types::{UserName, is_host_name};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};
use serde::Serialize;
use uuid::Uuid;

use super::error::AdminError;
use crate::output::{Cell, Page, Printable, Sink};
use crate::time::lifetime;

/// How long a CA is valid, in days.
const CA_DAYS: u64 = 3_650;
/// Seconds of a day.
const DAY: u64 = 24 * 3_600;
/// Permissions of files that all users of the machine may read.
const PUBLIC: u32 = 0o644;
/// Permissions of files that only their owner may read.
const SECRET: u32 = 0o600;

#[derive(Debug, Subcommand)]
pub(super) enum CertificatesCommand {
    /// Writes certificates of nodes and users to a directory. This command connects to no coordinator.
    ///
    /// The first call makes two CAs, one for nodes and one for users. Later calls use them: to renew
    /// certificates, or to add some.
    #[command(after_help = "\
Example:
  libra admin certificates create --dir certificates --node 1=a.example --node 2=b.example --user alice")]
    Create(CreateArguments),
}

#[derive(Debug, Args)]
pub(super) struct CreateArguments {
    /// The directory of the files. Keep it secret: it has the keys of the CAs.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// A node's id, and the host names and IP addresses that others use for it; may be given several times.
    #[arg(long, value_name = "ID=HOST,...", value_parser = node)]
    node: Vec<NodeNames>,
    /// The name of the cluster (libra.cluster.name).
    #[arg(long, value_name = "NAME", default_value = "libra")]
    cluster: String,
    /// A user who gets a certificate; may be given several times.
    #[arg(long, value_name = "NAME")]
    user: Vec<UserName>,
    /// The group of these users.
    #[arg(long, value_name = "NAME", requires = "user")]
    group: Option<String>,
    /// How long the certificates are valid.
    #[arg(long, value_name = "TIME", default_value = "365d", value_parser = lifetime)]
    expires: Duration,
    /// Replaces the CAs by new ones, unless a replacement is already in progress. The old CAs stay trusted until
    /// --end-old-ca.
    #[arg(long)]
    new_ca: bool,
    /// Removes the old CAs, once all nodes and users have certificates of the new ones.
    #[arg(long, conflicts_with = "new_ca")]
    end_old_ca: bool,
}

/// A node with its host names and IP addresses.
#[derive(Debug, Clone)]
struct NodeNames {
    id: u64,
    hosts: Vec<String>,
}

fn node(text: &str) -> Result<NodeNames, String> {
    let allowed = || "allowed: a node's id and its hosts, such as 1=a.example,10.0.0.1".to_owned();
    let (id, hosts) = text.split_once('=').ok_or_else(allowed)?;
    let hosts: Vec<String> = hosts.split(',').map(str::to_owned).collect();
    let is_host = |host: &String| is_host_name(host) || host.parse::<IpAddr>().is_ok();
    match id.parse() {
        Ok(id) if id > 0 && hosts.iter().all(is_host) => Ok(NodeNames { id, hosts }),
        _ => Err(allowed()),
    }
}

/// Runs a command for certificates.
pub(super) fn certificates(sink: &Sink, command: CertificatesCommand) -> Result<(), AdminError> {
    let CertificatesCommand::Create(arguments) = command;
    let dir = &arguments.dir;
    fs::create_dir_all(dir).map_err(AdminError::file("write", dir))?;
    let mut written = WrittenFiles::default();
    let nodes = Authority::open(dir, "node-ca", &arguments, &mut written)?;
    let users = Authority::open(dir, "user-ca", &arguments, &mut written)?;
    for NodeNames { id, hosts } in &arguments.node {
        // Health checks on the node's own machine use these names.
        let here = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let names = Names {
            common: format!("node-{id}.{}", arguments.cluster),
            group: None,
            hosts: [hosts.as_slice(), &here].concat(),
        };
        let file = format!("node-{id}");
        nodes.certify(&file, names, arguments.expires, &mut written)?;
    }
    for user in &arguments.user {
        let names = Names {
            common: user.to_string(),
            group: arguments.group.as_deref(),
            hosts: Vec::new(),
        };
        let file = format!("user-{user}");
        users.certify(&file, names, arguments.expires, &mut written)?;
    }
    sink.show(&written)
}

/// The names in a certificate: the node or user, the group of a user, and the hosts of a node.
struct Names<'a> {
    common: String,
    group: Option<&'a str>,
    hosts: Vec<String>,
}

/// A CA that signs certificates, and the directory for its files.
struct Authority<'a> {
    dir: &'a Path,
    issuer: Issuer<'static, KeyPair>,
    /// This CA's certificate, signed by the old CA (PEM). Empty if there is no old CA.
    cross_signed: String,
}

impl<'a> Authority<'a> {
    /// Reads a CA from its file, or creates the CA. The file contains the CA's certificate and key. While this CA
    /// replaces an old CA, two more certificates follow: this CA's certificate signed by the old CA, and the old CA's
    /// certificate.
    fn open(
        dir: &'a Path,
        name: &str,
        arguments: &CreateArguments,
        written: &mut WrittenFiles,
    ) -> Result<Self, AdminError> {
        let failed = |error| cannot_create(dir, &error);
        let file = dir.join(format!("{name}-key.pem"));
        let mut parts = if file.exists() {
            blocks(&fs::read_to_string(&file).map_err(AdminError::file("read", &file))?)
        } else {
            Vec::new()
        };
        let is_being_replaced = parts.len() > 2;
        if parts.is_empty() || (arguments.new_ca && !is_being_replaced) {
            let key = KeyPair::generate().map_err(failed)?;
            let params = authority(name);
            let own = params.self_signed(&key).map_err(failed)?;
            let mut new = vec![own.pem(), key.serialize_pem()];
            if !parts.is_empty() {
                let cross_signed = params.signed_by(&key, &issuer(&parts).map_err(failed)?);
                new.extend([cross_signed.map_err(failed)?.pem(), parts.swap_remove(0)]);
            }
            parts = new;
            written.write(&file, &parts.concat(), "the CA with its key", SECRET)?;
        } else if arguments.end_old_ca && is_being_replaced {
            parts.truncate(2);
            written.write(&file, &parts.concat(), "the CA with its key", SECRET)?;
        }
        let trusted = [&parts[..1], parts.get(3..).unwrap_or_default()].concat();
        let file = dir.join(format!("{name}.pem"));
        written.write(&file, &trusted.concat(), "trusted CA", PUBLIC)?;
        Ok(Self {
            dir,
            issuer: issuer(&parts).map_err(failed)?,
            cross_signed: parts.get(2).cloned().unwrap_or_default(),
        })
    }

    /// Creates a key and a certificate signed by this CA, and writes both to files.
    fn certify(
        &self,
        file: &str,
        names: Names<'_>,
        lifetime: Duration,
        written: &mut WrittenFiles,
    ) -> Result<(), AdminError> {
        let failed = |error| cannot_create(self.dir, &error);
        let purpose = if names.hosts.is_empty() {
            "user"
        } else {
            "node"
        };
        let mut params = CertificateParams::new(names.hosts).map_err(failed)?;
        params.distinguished_name = common_name(&names.common);
        if let Some(group) = names.group {
            let name = &mut params.distinguished_name;
            name.push(DnType::OrganizationName, group);
        }
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if purpose == "node" {
            let usages = &mut params.extended_key_usages;
            usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.use_authority_key_identifier_extension = true;
        valid_for(&mut params, lifetime.as_secs().div_ceil(DAY));
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failed)?;
        let [own, own_key] = ["", "-key"].map(|part| self.dir.join(format!("{file}{part}.pem")));
        let content = format!("key of {}", names.common);
        written.write(&own_key, &key.serialize_pem(), &content, SECRET)?;
        let chain = certificate.pem() + &self.cross_signed;
        let content = format!("certificate of {purpose} {}", names.common);
        written.write(&own, &chain, &content, PUBLIC)
    }
}

fn common_name(name: &str) -> DistinguishedName {
    let mut common_name = DistinguishedName::new();
    common_name.push(DnType::CommonName, name);
    common_name
}

/// Returns the parameters of a new CA's certificate. The CA's name contains a random id, so that the old and the new
/// CA have different names.
fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    let id = Uuid::new_v4().simple().to_string();
    params.distinguished_name = common_name(&format!("libra {name} {}", &id[..8]));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    valid_for(&mut params, CA_DAYS);
    params
}

/// Makes a certificate valid until `days` days from today. The validity begins yesterday, because clocks differ.
fn valid_for(params: &mut CertificateParams, days: u64) {
    let today = Utc::now().date_naive();
    let date = |day: chrono::NaiveDate| {
        let [month, day_of_month] =
            [day.month(), day.day()].map(|part| u8::try_from(part).unwrap_or(1));
        rcgen::date_time_ymd(day.year(), month, day_of_month)
    };
    params.not_before = date(today - Days::new(1));
    params.not_after = date(today + Days::new(days));
}

/// Reads a CA from the first two parts of its file: certificate and key.
fn issuer(parts: &[String]) -> Result<Issuer<'static, KeyPair>, rcgen::Error> {
    let [certificate, key, ..] = parts else {
        return Err(rcgen::Error::CouldNotParseCertificate);
    };
    Issuer::from_ca_cert_pem(certificate, KeyPair::from_pem(key)?)
}

/// Splits a PEM file into its certificates and keys.
fn blocks(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.split_inclusive("-----\n").collect();
    lines.chunks(2).map(<[&str]>::concat).collect()
}

/// The files that the command has written, for its output.
#[derive(Debug, Default, Serialize)]
struct WrittenFiles {
    files: Vec<WrittenFile>,
}

#[derive(Debug, Serialize)]
struct WrittenFile {
    path: PathBuf,
    content: String,
}

impl WrittenFiles {
    /// Writes a file with these permissions. Replaces it atomically, so that a node never reads an incomplete file.
    fn write(
        &mut self,
        path: &Path,
        text: &str,
        content: &str,
        mode: u32,
    ) -> Result<(), AdminError> {
        let directory = path.parent().unwrap_or(Path::new("."));
        let write = || {
            let mut new = tempfile::Builder::new()
                .permissions(Permissions::from_mode(mode))
                .tempfile_in(directory)?;
            new.write_all(text.as_bytes())?;
            new.persist(path).map_err(io::Error::from)
        };
        write().map_err(AdminError::file("write", path))?;
        self.files.push(WrittenFile {
            path: path.to_owned(),
            content: content.to_owned(),
        });
        Ok(())
    }
}

impl Printable for WrittenFiles {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |file: &WrittenFile| {
            vec![
                ("FILE", Cell::text(file.path.display().to_string())),
                ("CONTENT", Cell::text(&file.content)),
            ]
        };
        Page::default().grid("no files", self.files.iter().map(row))
    }
}

fn cannot_create(path: &Path, error: &rcgen::Error) -> AdminError {
    AdminError::file("make certificates in", path)(io::Error::other(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_argument_requires_an_id_and_valid_hosts() {
        let parsed = node("2=a.example,10.0.0.2,::1").unwrap();
        assert_eq!((parsed.id, parsed.hosts.len()), (2, 3));
        for bad in ["", "a.example", "0=a", "x=a", "1=", "1=a b", "1=a:9090"] {
            assert!(node(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn both_steps_of_a_ca_rotation_are_idempotent() {
        let dir = tempfile::tempdir().unwrap();
        let create = |new_ca, end_old_ca| {
            let arguments = CreateArguments {
                dir: dir.path().to_owned(),
                node: Vec::new(),
                cluster: "libra".to_owned(),
                user: Vec::new(),
                group: None,
                expires: Duration::from_secs(DAY),
                new_ca,
                end_old_ca,
            };
            Authority::open(
                dir.path(),
                "node-ca",
                &arguments,
                &mut WrittenFiles::default(),
            )
            .unwrap();
            blocks(&fs::read_to_string(dir.path().join("node-ca.pem")).unwrap())
        };
        let first = create(false, false);
        assert_eq!(create(false, false), first);
        let both = create(true, false);
        assert_eq!((both.len(), &both[1]), (2, &first[0]));
        assert_eq!(create(true, false), both, "the command was repeated");
        assert_eq!(create(false, true), both[..1]);
        assert_eq!(create(false, true), both[..1]);
    }
}
