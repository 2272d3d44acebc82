//! Valid configurations, and the precedence of their sources.

use std::path::Path;
use std::time::Duration;

use libra_proto::registry::{Mode, SchedulingMode};
use libra_proto::types::NodeId;
use proptest::prelude::*;

use super::*;

type Env = &'static [(&'static str, &'static str)];
/// Reads the field that a case checks.
type Field = fn(&Config) -> String;

fn mode(c: &Config) -> String {
    c.session.mode.as_str_name().replace("MODE_", "")
}

fn scheduler_mode(c: &Config) -> String {
    c.spark.scheduler_mode.as_str_name().to_owned()
}

fn max_sessions(c: &Config) -> String {
    c.session.max_sessions.to_string()
}

fn remote(c: &Config) -> String {
    let all: Vec<_> = c.spark.remote.iter().map(Remote::reveal).collect();
    all.join(" ")
}

fn public(c: &Config, port: Port) -> String {
    let node = &c.node;
    let address = node.advertise.get(&port).unwrap_or(&node.listen[&port]);
    address.to_string()
}

fn peers(c: &Config) -> String {
    format!(
        "{:?}",
        c.cluster
            .peers
            .values()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    )
}

fn conf(c: &Config) -> String {
    format!("{:?}", c.spark.conf)
}

fn election(c: &Config) -> String {
    format!("{:?}-{:?}", c.cluster.election_min, c.cluster.election_max)
}

#[test]
fn placeholders_are_resolved_in_every_kind_of_value() {
    let yaml = "
libra:
  node: {id: '${ID}', http: '${HOST:127.0.0.1}:${PORT:8081}'}
  cluster:
    name: ${NAME:${OTHER:prod}}-${libra.node.id}
    peers: {1: '${HOST:a}:1', 2: 'b:${ID}'}
  bootstrap-token: ${ADMIN_TOKEN}
  audit.file: ${AUDIT:}
  http.cors-origins: ${ORIGINS}
  security.roles.admin.groups: ['${GROUP}', b]
spark:
  remote: ['sc://a:1/;token=${ADMIN_TOKEN}']
  config: {spark.a: '\\${x}', spark.b: '${env:HOME}', spark.c: '${ADMIN_TOKEN}'}
";
    let env = [
        ("ID", "2"),
        ("ADMIN_TOKEN", "s3cret"),
        ("ORIGINS", "http://a, http://b"),
        ("GROUP", "g"),
    ];
    let c = load(yaml, &env, &["libra.results.replicas=${ID}"])
        .unwrap()
        .config;
    assert_eq!((c.node.id, c.results.replicas), (NodeId(2), 2));
    assert_eq!(c.node.listen[&Port::Http].to_string(), "127.0.0.1:8081");
    assert_eq!(c.cluster.name, "prod-2");
    assert_eq!(peers(&c), r#"["a:1", "b:2"]"#);
    let token = c.security.bootstrap_token.as_ref().map(Secret::reveal);
    assert_eq!(token, Some("s3cret"));
    assert_eq!(c.audit.file, None);
    assert_eq!(c.http.cors_origins, ["http://a", "http://b"]);
    assert_eq!(c.security.admins.groups, ["g", "b"]);
    assert_eq!(remote(&c), "sc://a:1/;token=s3cret");
    let conf = [
        &c.spark.conf["spark.a"],
        &c.spark.conf["spark.b"],
        &c.spark.conf["spark.c"],
    ];
    assert_eq!(conf, ["${x}", "${env:HOME}", "s3cret"]);
}

#[test]
fn the_defaults_are_those_of_the_api_contract() {
    let c = Config::default();
    assert_eq!(c.node.id, NodeId(1));
    assert_eq!(c.node.data_dir, Path::new("./data"));
    assert_eq!(public(&c, Port::Http), "127.0.0.1:8080");
    assert_eq!(public(&c, Port::Grpc), "127.0.0.1:9090");
    assert_eq!(
        (c.cluster.name.as_str(), c.cluster.peers.len()),
        ("libra", 0)
    );
    assert_eq!(c.cluster.heartbeat, Duration::from_millis(100));
    assert_eq!(election(&c), "300ms-600ms");
    assert_eq!(c.cluster.lease, Duration::from_millis(1200));
    assert_eq!((c.session.mode, c.session.max_sessions), (Mode::Shared, 10));
    assert_eq!(c.session.idle_timeout, Some(Duration::from_secs(1800)));
    assert_eq!((c.scheduler.slots, c.scheduler.max_queued), (10, 10_000));
    assert_eq!((c.results.max_rows, c.results.max_bytes), (0, 1 << 30));
    assert_eq!(c.results.retention, Duration::from_secs(86_400));
    assert_eq!(
        (c.results.retention_statements, c.results.replicas),
        (100_000, 2)
    );
    assert_eq!(
        (c.limits.body_bytes, c.limits.code_bytes),
        (8 << 20, 4 << 20)
    );
    assert_eq!(c.limits.queued_bytes, 256 << 20);
    assert_eq!(remote(&c), "sc://127.0.0.1:15002");
    assert_eq!(c.spark.scheduler_mode, SchedulingMode::Fair);
    assert_eq!((c.spark.allocation_file, c.spark.conf.len()), (None, 0));
    assert_eq!(c.http.cors_origins, [""; 0]);
    assert_eq!(c.log.format, LogFormat::Text);
    let pools: Vec<_> = c
        .pools
        .iter()
        .map(|p| (p.name.as_str(), p.weight, p.min_share))
        .collect();
    assert_eq!(
        pools,
        [
            ("default", 1, 2),
            ("high-priority", 3, 4),
            ("low-priority", 1, 1),
            ("interactive", 2, 2)
        ]
    );
    assert!(
        c.pools
            .iter()
            .all(|p| p.scheduling_mode() == SchedulingMode::Fair)
    );
}

#[test]
fn equivalent_spellings_of_a_yaml_key_are_accepted() {
    let cases: &[(&str, Field, &str)] = &[
        ("", mode, "SHARED"),
        ("libra:\n  session:\n    mode: ISOLATED\n", mode, "ISOLATED"),
        ("libra.session.mode: ISOLATED", mode, "ISOLATED"),
        ("libra:\n  session.mode: ISOLATED", mode, "ISOLATED"),
        ("libra.session: {mode: isolated}", mode, "ISOLATED"),
        ("libra:\nspark:\n", mode, "SHARED"),
        ("libra:\n  session: {max-sessions: 20}", max_sessions, "20"),
        ("libra:\n  session: {maxSessions: 20}", max_sessions, "20"),
        ("libra:\n  session: {max_sessions: 20}", max_sessions, "20"),
        (
            "LIBRA:\n  Session: {MAX-SESSIONS: \"20\"}",
            max_sessions,
            "20",
        ),
        (
            "libra.session.timeout-minutes: 0",
            |c| format!("{:?}", c.session.idle_timeout),
            "None",
        ),
        (
            "libra.session.timeout-minutes: 0.05",
            |c| format!("{:?}", c.session.idle_timeout),
            "Some(3s)",
        ),
        (
            "libra.cluster.election-ms: [400, 900]",
            election,
            "400ms-900ms",
        ),
        (
            "libra.cluster.election-ms: 400, 900",
            election,
            "400ms-900ms",
        ),
        (
            "libra.cluster.peers: {1: \"a:9090\", 2: b:1}",
            peers,
            r#"["a:9090", "b:1"]"#,
        ),
        (
            "libra:\n  cluster:\n    peers:\n      1: a:9090\n      10: b:1",
            peers,
            r#"["a:9090", "b:1"]"#,
        ),
        ("libra.cluster.peers.1: a:9090", peers, r#"["a:9090"]"#),
        ("libra.cluster.peers:", peers, "[]"),
        (
            "libra.results.max-bytes: 2 GiB",
            |c| c.results.max_bytes.to_string(),
            "2147483648",
        ),
        (
            "libra.http.cors-origins: ['http://a:1', https://b]",
            |c| c.http.cors_origins.join(" "),
            "http://a:1 https://b",
        ),
        (
            "libra.log: {format: json, level: 'debug,h2=off'}",
            |c| format!("{:?}", c.log),
            r#"Log { format: Json, level: "debug,h2=off" }"#,
        ),
        ("spark.remote: sc://a:1", remote, "sc://a:1"),
        (
            "spark:\n  remote:\n  - sc://a:1\n  - sc://b:1/;token=x,y",
            remote,
            "sc://a:1 sc://b:1/;token=x,y",
        ),
        (
            "spark:\n  config:\n    spark.scheduler.mode: FIFO",
            scheduler_mode,
            "SCHEDULING_MODE_FIFO",
        ),
        (
            "spark:\n  config:\n    spark:\n      scheduler:\n        mode: fifo",
            scheduler_mode,
            "SCHEDULING_MODE_FIFO",
        ),
        (
            "spark:\n  config:\n    spark.sql.shuffle.partitions: 08\n    spark.Camel_case-x: yes",
            conf,
            r#"{"spark.Camel_case-x": "yes", "spark.sql.shuffle.partitions": "08"}"#,
        ),
        ("spark:\n  config:\n    # all commented out\n", conf, "{}"),
        (
            "spark.config.spark.executor.memory: 4g",
            conf,
            r#"{"spark.executor.memory": "4g"}"#,
        ),
    ];
    for (yaml, field, expected) in cases {
        let loaded = load(yaml, &[], &[]).unwrap_or_else(|e| panic!("{yaml}: {e}"));
        assert_eq!(field(&loaded.config), *expected, "{yaml}");
        assert_eq!(loaded.warnings, [""; 0]);
    }
}

#[test]
fn an_environment_variable_can_set_every_kind_of_value() {
    let cases: &[(Env, Field, &str)] = &[
        (&[("LIBRA_SESSION_MODE", "ISOLATED")], mode, "ISOLATED"),
        (&[("LIBRA_SESSION_MODE", "")], mode, "SHARED"),
        (
            &[("libra_session_mode", "ISOLATED"), ("SESSION_MODE", "x")],
            mode,
            "SHARED",
        ),
        (&[("LIBRA_SESSION_MAX_SESSIONS", "7")], max_sessions, "7"),
        (
            &[("LIBRA_SPARK_REMOTE", "sc://a:1,sc://b:1")],
            remote,
            "sc://a:1 sc://b:1",
        ),
        (
            &[(
                "LIBRA_SPARK_REMOTE",
                r#"["sc://a:1/;token=x,y","sc://b:1"]"#,
            )],
            remote,
            "sc://a:1/;token=x,y sc://b:1",
        ),
        (
            &[("LIBRA_CLUSTER_ELECTION_MS", "[1000,2000]")],
            election,
            "1s-2s",
        ),
        (
            &[("LIBRA_CLUSTER_ELECTIONMS", "1000, 2000")],
            election,
            "1s-2s",
        ),
        (
            &[("LIBRA_CLUSTER_PEERS", r#"{"1":"a:9090","2":"b:9090"}"#)],
            peers,
            r#"["a:9090", "b:9090"]"#,
        ),
        (
            &[("LIBRA_CLUSTER_PEERS", "1=a:9090,2=b:9090")],
            peers,
            r#"["a:9090", "b:9090"]"#,
        ),
        (
            &[(
                "LIBRA_SPARK_CONFIG",
                r#"{"spark.x.y": "1", "spark.z": true}"#,
            )],
            conf,
            r#"{"spark.x.y": "1", "spark.z": "true"}"#,
        ),
        (
            &[("LIBRA_SPARK_CONFIG", "spark.x.y=a=b, spark.z=2")],
            conf,
            r#"{"spark.x.y": "a=b", "spark.z": "2"}"#,
        ),
        (
            &[("LIBRA_SPARK_CONFIG_SPARK_SCHEDULER_MODE", "FIFO")],
            scheduler_mode,
            "SCHEDULING_MODE_FIFO",
        ),
        (
            &[("LIBRA_SPARK_CONFIG", "spark.scheduler.mode=FIFO")],
            scheduler_mode,
            "SCHEDULING_MODE_FIFO",
        ),
        (
            &[("LIBRA_NODE_DATA_DIR", "/x/y")],
            |c| c.node.data_dir.display().to_string(),
            "/x/y",
        ),
    ];
    for (env, field, expected) in cases {
        let loaded = load("", env, &[]).unwrap_or_else(|e| panic!("{env:?}: {e}"));
        assert_eq!(field(&loaded.config), *expected, "{env:?}");
        assert_eq!(loaded.warnings, [""; 0], "{env:?}");
    }
}

#[test]
fn each_unknown_libra_variable_produces_one_warning() {
    let env = [
        ("LIBRA_PORT", "tcp://10.0.0.1:8080"),
        ("LIBRA_SERVICE_HOST", "10.0.0.1"),
        ("LIBRA_SESSION_MOD", "ISOLATED"),
        ("LIBRA_CACHE_DIR", "/cache"),
        ("LIBRA_TEST_PANIC", "1"),
        ("PATH", "/bin"),
    ];
    let loaded = load("", &env, &[]).unwrap();
    assert_eq!(loaded.config.session, Config::default().session);
    let [port, _, typo] = &loaded.warnings[..] else {
        panic!("{:?}", loaded.warnings)
    };
    assert!(port.contains("LIBRA_PORT is not a setting"), "{port}");
    assert!(!port.contains("10.0.0.1"), "values are not repeated");
    assert!(typo.ends_with("libra.session.mode?"), "{typo}");
}

#[test]
fn the_command_line_overrides_the_environment_which_overrides_the_file() {
    let file = "libra.session: {mode: ISOLATED, max-sessions: 20}\n\
                spark: {remote: ['sc://f:1', 'sc://g:1'], config: {spark.a: f, spark.b: f}}";
    let env = [
        ("LIBRA_SESSION_MAX_SESSIONS", "30"),
        ("LIBRA_SPARK_REMOTE", "sc://e:1"),
        ("LIBRA_SPARK_CONFIG", "spark.b=e,spark.c=e"),
    ];
    let set = [
        "libra.session.maxSessions=40",
        "spark.config.spark.c=s",
        "libra.session.max-sessions=50",
    ];
    let config = |env: &[(&str, &str)], set: &[&str]| load(file, env, set).unwrap().config;
    assert_eq!(max_sessions(&config(&[], &[])), "20");
    assert_eq!(max_sessions(&config(&env, &[])), "30");
    let all = config(&env, &set);
    assert_eq!(
        (mode(&all), max_sessions(&all)),
        ("ISOLATED".to_owned(), "50".to_owned())
    );
    assert_eq!(remote(&all), "sc://e:1");
    assert_eq!(
        conf(&all),
        r#"{"spark.a": "f", "spark.b": "e", "spark.c": "s"}"#
    );
}

#[test]
fn paths_are_relative_to_the_file() {
    let directory = TempDir::new().unwrap();
    let nested = directory.path().join("conf");
    std::fs::create_dir(&nested).unwrap();
    std::fs::write(
        nested.join("my.yml"),
        "spark.config.spark.scheduler.allocation.file: f.xml",
    )
    .unwrap();
    std::fs::write(
        nested.join("f.xml"),
        "<allocations><pool name='a'/></allocations>",
    )
    .unwrap();
    let loaded = load_file(nested.join("my.yml")).unwrap();
    assert_eq!(loaded.config.node.data_dir, nested.join("./data"));
    assert_eq!(
        loaded.config.spark.allocation_file,
        Some(nested.join("f.xml"))
    );
    assert_eq!(loaded.file, Some(nested.join("my.yml")));
    let pools: Vec<_> = loaded
        .config
        .pools
        .iter()
        .map(|p| p.name.as_str())
        .collect();
    assert_eq!(pools, ["a", "default"]);
}

/// Spark refuses relative URLs such as `file:data/x.jar`, and has another current directory.
#[test]
fn relative_paths_are_made_absolute() {
    let set = ["spark.launch.spark-home=spark", "spark.launch.jar=x.jar"];
    let loaded = Config::load(LoadOptions {
        set: set.map(str::to_owned).into(),
        ..LoadOptions::default()
    });
    let config = loaded.unwrap().config;
    let here = std::env::current_dir().unwrap();
    assert_eq!(config.node.data_dir, here.join("data"));
    assert_eq!(config.spark.launch.spark_home, here.join("spark"));
    let jar = config.spark.launch.jar.unwrap();
    assert_eq!(Path::new(&jar), here.join("x.jar"));
}

#[test]
fn loading_the_config_reports_the_warnings_of_its_allocation_file() {
    let directory = TempDir::new().unwrap();
    let xml = directory.path().join("f.xml");
    let text = b"<?xml version='1.0' encoding='ISO-8859-1'?><!-- f\xfcr alle -->\
        <allocations><pool name='default'/><minShareTimeout/></allocations>";
    std::fs::write(&xml, text).unwrap();
    let yaml = format!(
        "spark.config.spark.scheduler.allocation.file: file://{}",
        xml.display()
    );
    let loaded = load(&yaml, &[], &[]).unwrap();
    assert_eq!(loaded.config.pools.len(), 1);
    let [warning] = &loaded.warnings[..] else {
        panic!("{:?}", loaded.warnings)
    };
    assert!(
        warning.contains("f.xml has parts that both Libra and Spark ignore"),
        "{warning}"
    );
    assert!(warning.contains("<minShareTimeout>"), "{warning}");
}

#[test]
fn a_missing_config_file_is_an_error_only_if_given_explicitly() {
    let directory = TempDir::new().unwrap();
    let loaded = load_from(&directory, &[], &[]).unwrap();
    assert_eq!(loaded.file, None);
    let e = load_file(directory.path().join("no.yml"));
    assert!(e.unwrap_err().to_string().ends_with("no.yml"));
}

#[test]
fn secrets_are_not_printed() {
    let yaml = "spark.config: {spark.hadoop.fs.s3a.secret.key: secret}";
    let config = load(yaml, &[], &["spark.remote=sc://a:1/;token=secret"])
        .unwrap()
        .config;
    assert!(!format!("{config:?}").contains("secret\""), "{config:?}");
}

fn piece() -> impl Strategy<Value = String> {
    let words = prop::sample::select(vec![
        "libra",
        "spark",
        "session",
        "mode",
        "config",
        "remote",
        "cluster",
        "peers",
        "election-ms",
        ":",
        ": ",
        "\n",
        "\n  ",
        "\n    ",
        "- ",
        "[",
        "]",
        "{",
        "}",
        ",",
        "\"",
        "'",
        "&a ",
        "*a",
        "<<: ",
        "|",
        ">",
        "~",
        "010",
        "1GiB",
        "sc://h:1",
        ".",
        "#",
        "? ",
        "---",
        "!!int ",
        "\t",
        "\u{feff}",
        "é",
    ]);
    prop_oneof![words.prop_map(str::to_owned), ".{0,3}"]
}

proptest! {
    #[test]
    fn arbitrary_files_do_not_panic_the_loader(pieces in prop::collection::vec(piece(), 0..40)) {
        let _ = load(&pieces.concat(), &[], &[]);
    }

    #[test]
    fn arbitrary_environment_variables_do_not_panic_the_loader(key in 0..KEYS.len(), value in "\\PC{0,30}", tail in "[A-Z_]{0,3}") {
        let path = KEYS[key].path;
        let short = path.strip_prefix("libra.").unwrap_or(path);
        let name = format!("LIBRA_{}{tail}", short.replace(['.', '-'], "_").to_uppercase());
        let _ = load("", &[(&name, &value)], &[]);
    }

    #[test]
    fn arbitrary_set_options_do_not_panic_the_loader(
        key in 0..KEYS.len(),
        pieces in prop::collection::vec(piece(), 0..10),
        bare in any::<bool>(),
    ) {
        let value = pieces.concat();
        let set = if bare { value } else { format!("{}={value}", KEYS[key].path) };
        let _ = load("", &[], &[&set]);
    }
}

#[test]
fn the_http_port_may_use_the_default_address_of_an_optional_listener() {
    let config = load("libra.node.http: 127.0.0.1:32010", &[], &[]);
    assert_eq!(
        public(&config.unwrap().config, Port::Http),
        "127.0.0.1:32010"
    );
}

#[test]
fn a_node_advertises_its_peer_list_host_if_it_binds_all_interfaces() {
    let peers = ("LIBRA_CLUSTER_PEERS", r#"{"1":"a:9090","2":"b:9091"}"#);
    let all = [
        ("LIBRA_NODE_ID", "2"),
        ("LIBRA_NODE_HTTP", "0.0.0.0:8080"),
        ("LIBRA_NODE_GRPC", "[::]:9090"),
    ];
    let public_addresses = |env: &[(&str, &str)], set: &[&str]| {
        let config = load("", env, set).unwrap().config;
        (public(&config, Port::Http), public(&config, Port::Grpc))
    };
    let own = |http: &str, grpc: &str| (http.to_owned(), grpc.to_owned());
    let of_peers = [&all[..], &[peers]].concat();
    assert_eq!(public_addresses(&of_peers, &[]), own("b:8080", "b:9091"));
    // An advertised address takes precedence, and so does a specific listen address.
    let advertised = ["libra.node.advertise-http=c:1", "libra.node.grpc=d:9091"];
    assert_eq!(
        public_addresses(&of_peers, &advertised),
        own("c:1", "d:9091")
    );
    let any_port = ["libra.node.http=0.0.0.0:0"];
    assert_eq!(
        public_addresses(&of_peers, &any_port),
        own("0.0.0.0:0", "b:9091")
    );
    assert_eq!(
        public_addresses(&all, &[]),
        own("0.0.0.0:8080", "[::]:9090")
    );
}
