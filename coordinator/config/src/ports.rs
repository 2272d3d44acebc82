//! The table of a node's ports. The configuration, the listeners, `cargo dev` and the check of the Helm chart use it.

use libra_proto::types::Address;

/// A port of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Port {
    Http,
    Grpc,
    Admin,
    Connect,
    Flight,
    Livy,
    Thrift,
}

/// A row of [`PORTS`].
pub struct PortRow {
    pub port: Port,
    /// Path of the key for the listen address.
    pub key: &'static str,
    /// Default of the key. `None` = a node has this port only if the key is set.
    pub default: Option<&'static str>,
    /// Documentation of the key.
    pub doc: &'static str,
    /// Path and documentation of the key that sets the port's advertised address. `None` = there is no such key.
    pub advertise: Option<(&'static str, &'static str)>,
    /// Whether other nodes connect to this port. If so, the port presents the certificate for nodes, not for users.
    pub is_for_nodes: bool,
    /// Whether a node starts without this port if the default address is in use. So a protocol that nobody has asked
    /// for cannot keep a node from starting.
    pub is_optional: bool,
}

impl PortRow {
    /// Whether a node starts without this port if `address`, the configured one, is in use.
    pub fn is_optional_at(&self, address: &Address) -> bool {
        self.is_optional && self.default == Some(&address.to_string())
    }
}

/// All ports, in the order of `deploy/application.yml`.
pub static PORTS: &[PortRow] = &[
    PortRow {
        port: Port::Http,
        key: "libra.node.http",
        default: Some("127.0.0.1:8080"),
        doc: "Address of the REST API; port 0 selects a free port",
        advertise: Some((
            "libra.node.advertise-http",
            "Advertised REST address; default: `http`, or for 0.0.0.0 this node's host in `peers`",
        )),
        is_for_nodes: false,
        is_optional: false,
    },
    PortRow {
        port: Port::Grpc,
        key: "libra.node.grpc",
        default: Some("127.0.0.1:9090"),
        doc: "Address of the gRPC API for administration and other nodes; port 0 selects a free port",
        advertise: Some((
            "libra.node.advertise-grpc",
            "Advertised gRPC address; default: `grpc`, or for 0.0.0.0 this node's entry in `peers`",
        )),
        is_for_nodes: true,
        is_optional: false,
    },
    PortRow {
        port: Port::Admin,
        key: "libra.node.admin",
        default: None,
        doc: "Separate address of the admin API (`libra admin`); default: `grpc`",
        advertise: None,
        is_for_nodes: false,
        is_optional: false,
    },
    PortRow {
        port: Port::Connect,
        key: "libra.node.connect",
        default: Some("127.0.0.1:15003"),
        doc: "Address for Spark Connect clients: PySpark, JDBC, ADBC, dbt; port 0 selects a free port",
        advertise: None,
        is_for_nodes: false,
        is_optional: true,
    },
    PortRow {
        port: Port::Flight,
        key: "libra.node.flight",
        default: Some("127.0.0.1:32010"),
        doc: "Address for Arrow Flight SQL clients: BI tools, ADBC, polars; port 0 selects a free port",
        advertise: Some((
            "libra.node.advertise-flight",
            "Advertised Flight SQL address; default: `flight`, or for 0.0.0.0 this node's host in `peers`",
        )),
        is_for_nodes: false,
        is_optional: true,
    },
    PortRow {
        port: Port::Livy,
        key: "libra.node.livy",
        default: Some("127.0.0.1:8998"),
        doc: "Address for clients of Apache Livy: Airflow, dbt; port 0 selects a free port",
        advertise: None,
        is_for_nodes: false,
        is_optional: true,
    },
    PortRow {
        port: Port::Thrift,
        key: "libra.node.thrift",
        default: Some("127.0.0.1:10000"),
        doc: "Address for clients of HiveServer2: beeline, Hive JDBC, PyHive; port 0 selects a free port",
        advertise: None,
        is_for_nodes: false,
        is_optional: true,
    },
];
