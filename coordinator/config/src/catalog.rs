//! `spark.catalog`: the catalog that all Spark servers of a cluster share.

use std::collections::BTreeMap;

use libra_config_derive::Section;

use super::parse::{Allowed, some, text};

/// A Hive metastore and the directory of its tables.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "spark.catalog")]
pub struct Catalog {
    /// Hive metastore of all servers and batches that Libra starts, such as thrift://host:9083.
    #[key(one = some(metastore))]
    pub metastore: Option<String>,
    /// Warehouse directory or URL, such as s3://bucket/tables; unset = the default of each Spark server.
    #[key(one = some(text))]
    pub warehouse: Option<String>,
}

impl Catalog {
    /// Returns the Spark settings that make Spark use this catalog.
    pub fn conf(&self) -> BTreeMap<String, String> {
        let metastore = self.metastore.as_ref().map(|uris| {
            [
                ("spark.sql.catalogImplementation", "hive"),
                ("spark.hadoop.hive.metastore.uris", uris),
            ]
        });
        let warehouse = self.warehouse.as_deref();
        let warehouse = warehouse.map(|directory| ("spark.sql.warehouse.dir", directory));
        let settings = metastore.into_iter().flatten().chain(warehouse);
        settings
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }
}

fn metastore(value: &str) -> Result<String, Allowed> {
    let uris = text(value).ok().filter(|uris| is_metastore(uris));
    uris.ok_or_else(|| "`thrift://host:port`; several are separated by commas".to_owned())
}

/// Whether the text is the address of a metastore, or several addresses separated by commas.
fn is_metastore(text: &str) -> bool {
    text.split(',').all(|uri| {
        uri.strip_prefix("thrift://")
            .and_then(|address| address.rsplit_once(':'))
            .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
    })
}
