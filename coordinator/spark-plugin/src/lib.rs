//! Finds or builds the jar of Libra's plug-in for Spark. The plug-in itself is in `src/main/java`.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, OnceLock};
use std::{env, fs, io, process};

/// The files that `build.sh` needs: path and content.
pub type Sources = &'static [(&'static str, &'static str)];

static SOURCES: OnceLock<Sources> = OnceLock::new();

/// Sets the sources that [`build`] compiles. Only the first call counts.
///
/// The program embeds them. If this crate did, each change of Java would recompile all crates above it.
pub fn register_sources(sources: Sources) {
    SOURCES.get_or_init(|| sources);
}

/// The registered sources. Empty in a program that has none.
pub fn sources() -> Sources {
    SOURCES.get().copied().unwrap_or_default()
}

/// Returns the jar that a release of Libra has for the Spark in `spark_home`, if there is one. The jars are in
/// `../share/libra`, seen from this program's directory.
pub fn shipped(spark_home: &Path) -> Option<PathBuf> {
    let program = env::current_exe().ok()?;
    shipped_in(&program.parent()?.parent()?.join("share/libra"), spark_home)
}

fn shipped_in(directory: &Path, spark_home: &Path) -> Option<PathBuf> {
    let version = spark_version(spark_home)?;
    let mut parts = version.split('.');
    let (major, minor) = (parts.next()?, parts.next()?);
    Some(directory.join(format!("libra-spark-{major}.{minor}.jar"))).filter(|jar| jar.is_file())
}

/// Reads the version from the name of a jar, such as `spark-core_2.13-4.1.0-amzn-0.jar`.
fn spark_version(spark_home: &Path) -> Option<String> {
    let mut jars = fs::read_dir(spark_home.join("jars")).ok()?.flatten();
    jars.find_map(|jar| {
        let name = jar.file_name().into_string().ok()?;
        let versions = name.strip_prefix("spark-core_")?.strip_suffix(".jar")?;
        Some(versions.split_once('-')?.1.to_owned())
    })
}

/// Builds the jar for the Spark in `spark_home` into `directory`, unless it is there already. Returns its path. Blocks
/// for some seconds while the compiler runs.
///
/// # Errors
/// The output of `build.sh`, most often because there is no JDK. Or `directory` cannot be written.
pub fn build(spark_home: &Path, directory: &Path) -> io::Result<PathBuf> {
    // Builds of one process share a directory for the sources.
    static BUILDING: Mutex<()> = Mutex::new(());
    let _lock = BUILDING.lock();
    // `/opt/spark` is often a symbolic link, and an upgrade changes either its target or the files in it.
    let mut hash = DefaultHasher::new();
    let home = spark_home.canonicalize().ok();
    (sources(), home, spark_version(spark_home)).hash(&mut hash);
    let jar = directory.join(format!("libra-spark-{:016x}.jar", hash.finish()));
    if jar.is_file() {
        return Ok(jar);
    }
    let work = directory.join(format!("build-{}", process::id()));
    // A killed process with the same id may have left sources of another version.
    let _ = fs::remove_dir_all(&work);
    let built = compile(&work, spark_home, &jar);
    let _ = fs::remove_dir_all(&work);
    built.map(|()| jar)
}

fn compile(work: &Path, spark_home: &Path, jar: &Path) -> io::Result<()> {
    for (path, text) in sources() {
        let file = work.join(path);
        fs::create_dir_all(file.parent().unwrap_or(work))?;
        fs::write(file, text)?;
    }
    let mut command = Command::new("sh");
    command.arg(work.join("build.sh")).arg(jar);
    let output = command.env("SPARK_HOME", spark_home).output()?;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(message.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shipped_jar_is_chosen_by_the_minor_version_of_spark() {
        for (version, fits) in [("4.1.4", true), ("4.1.0-amzn-0", true), ("4.10.0", false)] {
            let directory = tempfile::tempdir().unwrap();
            let home = directory.path();
            let jar = home.join("libra-spark-4.1.jar");
            fs::write(&jar, "").unwrap();
            fs::create_dir(home.join("jars")).unwrap();
            fs::write(home.join(format!("jars/spark-core_2.13-{version}.jar")), "").unwrap();
            assert_eq!(shipped_in(home, home), fits.then_some(jar), "{version}");
        }
    }

    #[test]
    fn a_failed_plugin_build_reports_its_cause() {
        register_sources(&[("build.sh", include_str!("../build.sh"))]);
        let directory = tempfile::tempdir().unwrap();
        let error = build(Path::new("/no/spark"), directory.path()).unwrap_err();
        assert!(error.to_string().contains("is not a Spark"), "{error}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
