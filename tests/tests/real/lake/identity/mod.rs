//! Catalogs with `identity: user`, on real Nessie. `main.py` has the cases, and starts all servers but the directory.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use libra_tests::harness::{Directory, lakehouse_script};

#[tokio::test]
async fn long_real_nessie_decides_for_each_user_through_faults_and_key_rotation() -> Result<()> {
    let (ldap, directory) = (Directory::start().await?, tempfile::tempdir()?);
    let status = lakehouse_script("tests/real/lake/identity/main.py", directory.path())?
        .arg(serde_json::to_string(&BTreeMap::from(ldap.settings()))?)
        .status()?;
    ensure!(status.success(), "main.py ended with {status}");
    Ok(())
}

#[test]
fn long_the_doctor_names_the_remedy_when_nessie_refuses_tokens() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let script = "tests/real/lake/identity/doctor.py";
    let status = lakehouse_script(script, directory.path())?.status()?;
    ensure!(status.success(), "doctor.py ended with {status}");
    Ok(())
}
