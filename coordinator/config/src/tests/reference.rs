//! Checks that `deploy/application.yml` has the defaults. `coordinator/tests/reference` generates the file.

use std::path::Path;

use super::*;

#[test]
fn loading_the_reference_file_gives_the_default_config() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/application.yml");
    let mut config = load_file(file).unwrap().config;
    config.node.data_dir = Config::default().node.data_dir;
    assert_eq!(config, Config::default());
}
