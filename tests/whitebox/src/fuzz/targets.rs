//! The fuzz targets.

use std::io::Write as _;
use std::path::PathBuf;
use std::str::FromStr;

use libra_actors::spark::ServerAddress;
use libra_config::{self as config, Config, LoadOptions, Remote, read_allocations};
use libra_coordinator::fuzz;
use libra_identity::kerberos::{cookie::Signer, keytab, names::user_of};
use libra_middleware::kerberos::{Protection, negotiate_token, ticket_cookie};
use libra_proto::registry::{Command, SnapshotRecord};
use libra_proto::types::{JobId, SessionId, UserName};
use libra_raft::registry::Registry;
use libra_service::PoolName;
use libra_thrift::codec::{read_frame, read_login, read_message, read_sasl};
use libra_thrift::sasl::read_choice;
use prost::Message;
use tempfile::NamedTempFile;

use super::seeds;

/// A parser with valid inputs to begin with.
#[derive(Debug)]
pub struct Target {
    pub name: &'static str,
    /// Runs the parser on any bytes.
    pub run: fn(&[u8]),
    /// Valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All targets.
pub static TARGETS: [Target; 17] = [
    Target {
        name: "sasl",
        run: fuzz_sasl,
        seeds: seeds::sasl,
    },
    Target {
        name: "negotiate",
        run: fuzz_negotiate,
        seeds: seeds::negotiate,
    },
    Target {
        name: "keytab",
        run: fuzz_keytab,
        seeds: seeds::keytabs,
    },
    Target {
        name: "thrift",
        run: fuzz_thrift,
        seeds: seeds::thrift,
    },
    Target {
        name: "config_file",
        run: fuzz_config_file,
        seeds: seeds::config_files,
    },
    Target {
        name: "settings",
        run: fuzz_settings,
        seeds: seeds::settings,
    },
    Target {
        name: "allocations",
        run: fuzz_allocations,
        seeds: seeds::allocations,
    },
    Target {
        name: "address",
        run: fuzz_address,
        seeds: seeds::addresses,
    },
    Target {
        name: "ids",
        run: fuzz_ids,
        seeds: seeds::ids,
    },
    Target {
        name: "bodies",
        run: fuzz::bodies,
        seeds: seeds::bodies,
    },
    Target {
        name: "query",
        run: fuzz::query,
        seeds: seeds::queries,
    },
    Target {
        name: "accept",
        run: fuzz::accept,
        seeds: seeds::headers,
    },
    Target {
        name: "arrow",
        run: fuzz::arrow,
        seeds: seeds::arrow,
    },
    Target {
        name: "result_file",
        run: fuzz_result_file,
        seeds: seeds::result_files,
    },
    Target {
        name: "variant",
        run: fuzz::variant,
        seeds: seeds::variants,
    },
    Target {
        name: "commands",
        run: fuzz_commands,
        seeds: seeds::commands,
    },
    Target {
        name: "snapshot",
        run: fuzz_snapshot,
        seeds: seeds::snapshots,
    },
];

/// Calls `read` with a temporary file that has these bytes.
#[expect(clippy::expect_used, reason = "a target can fail only by a panic")]
fn with_file(bytes: &[u8], read: impl FnOnce(&NamedTempFile)) {
    let mut file = NamedTempFile::new().expect("cannot create a temporary file");
    file.write_all(bytes).expect("cannot write the input");
    read(&file);
}

/// `application.yml`.
fn fuzz_config_file(bytes: &[u8]) {
    with_file(bytes, |file| {
        let options = LoadOptions {
            config_path: Some(file.path().to_owned()),
            ..LoadOptions::default()
        };
        format_error(Config::load(options));
    });
}

/// `--set` and environment variables: lines of `key=value`. Those that begin with `LIBRA_` are
/// variables.
fn fuzz_settings(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (env, set): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.starts_with("LIBRA_"));
    let env = env.iter().filter_map(|line| line.split_once('='));
    format_error(Config::load(LoadOptions {
        set: set.into_iter().map(str::to_owned).collect(),
        env: env.map(|(k, v)| (k.to_owned(), v.to_owned())).collect(),
        directory: PathBuf::from("/nowhere"),
        defaults: Vec::new(),
        ..LoadOptions::default()
    }));
}

/// Formats the error, as Libra does for users.
fn format_error(loaded: Result<config::Loaded, config::ConfigError>) {
    if let Err(error) = loaded {
        std::hint::black_box(error.to_string());
    }
}

/// Reads the bytes as a connection without SASL, and as one with it.
fn fuzz_thrift(mut bytes: &[u8]) {
    let _ = std::hint::black_box(read_message(&mut &*bytes));
    let login = read_sasl(&mut bytes).and_then(|_mechanism| read_sasl(&mut bytes));
    if login.is_ok_and(|it| read_login(it).is_ok()) {
        while let Ok(mut frame) = read_frame(&mut bytes) {
            let _ = std::hint::black_box(read_message(&mut frame));
        }
    }
}

/// The messages of a login with SASL GSSAPI. Each is also read as the client's choice, which has a principal.
fn fuzz_sasl(mut bytes: &[u8]) {
    while let Ok(message) = read_sasl(&mut bytes) {
        if let Ok(choice) = read_choice(message, &Protection::ALL) {
            check_principal(choice.authorization_id);
        }
    }
}

/// The headers `Authorization` and `Cookie`, and a principal.
fn fuzz_negotiate(bytes: &[u8]) {
    std::hint::black_box(negotiate_token(bytes));
    check_principal(&String::from_utf8_lossy(bytes));
    let value = http::HeaderValue::from_bytes(bytes).ok();
    let headers = value
        .map(|it| (http::header::COOKIE, it))
        .into_iter()
        .collect();
    let keys = keytab::parse(&seeds::keytab()).unwrap_or_default();
    let signer = Signer {
        cluster: "",
        keys: &keys,
    };
    if let Some(signed) = ticket_cookie(&headers).and_then(|it| signer.verify(it)) {
        assert_eq!(signed, (seeds::PRINCIPAL.to_owned(), 1), "a forged cookie");
    }
}

/// No other text is the same user.
fn check_principal(principal: &str) {
    let mut security = config::Security::default();
    security.kerberos.realms = vec!["EXAMPLE.COM".to_owned()];
    if let Ok(user) = user_of(principal, &security) {
        assert_eq!(principal, format!("{user}@EXAMPLE.COM"));
    }
}

fn fuzz_keytab(bytes: &[u8]) {
    std::hint::black_box(keytab::parse(bytes));
}

/// `fairscheduler.xml`.
fn fuzz_allocations(bytes: &[u8]) {
    let _ = std::hint::black_box(read_allocations(&String::from_utf8_lossy(bytes)));
}

/// A connection string.
fn fuzz_address(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Err(error) = ServerAddress::parse(&text) {
        std::hint::black_box(error.to_string());
    }
    parse::<Remote>(&text);
}

/// Ids and names.
fn fuzz_ids(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    parse::<SessionId>(&text);
    parse::<JobId>(&text);
    parse::<UserName>(&text);
    parse::<PoolName>(&text);
    parse::<config::Address>(&text);
}

fn parse<T>(text: &str)
where
    T: FromStr,
    T::Err: std::fmt::Display,
{
    if let Err(error) = text.parse::<T>() {
        std::hint::black_box(error.to_string());
    }
}

/// A result file.
fn fuzz_result_file(bytes: &[u8]) {
    with_file(bytes, |file| fuzz::result_file(file.as_file()));
}

/// A log of the registry: length-delimited commands, applied in order.
fn fuzz_commands(mut bytes: &[u8]) {
    let mut registry = Registry::default();
    let mut changes = Vec::new();
    for index in 1..=64 {
        let Ok(command) = Command::decode_length_delimited(&mut bytes) else {
            return;
        };
        registry.apply(index, 1, &command, &mut changes);
    }
}

/// A snapshot: length-delimited records.
fn fuzz_snapshot(mut bytes: &[u8]) {
    let mut records = Vec::new();
    while let Ok(record) = SnapshotRecord::decode_length_delimited(&mut bytes) {
        records.push(record);
        if records.len() > 1_000 || bytes.is_empty() {
            break;
        }
    }
    if let Ok(registry) = Registry::restore(records) {
        std::hint::black_box(registry.state_hash());
    }
}
