//! Checks that `deploy/application.yml` has the defaults. `coordinator/tests/reference` generates the file.

use std::path::Path;

use super::*;

#[test]
fn the_reference_file_reads_as_the_defaults() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/application.yml");
    let mut config = load_file(file).unwrap().config;
    config.node.data_dir = Config::default().node.data_dir;
    assert_eq!(config, Config::default());
}
