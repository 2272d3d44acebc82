//! Checks the requirements: Java, Python and disk space. All problems are reported together, before the long download
//! starts.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, bail};

/// Minimum version of Java for Spark 4.
const MIN_JAVA: u32 = 17;
/// Bytes of disk space that the installation of pyspark needs at its peak.
const MIN_DISK: u64 = 3_000_000_000;

/// Checks that this machine can run Spark. The error has one line for each missing requirement.
pub(crate) fn check(starts_spark: bool, cache: &Path, spark: &str) -> Result<()> {
    let java = if starts_spark { java() } else { Ok(()) };
    let problems: Vec<_> = [java.err(), python(cache, spark).err()]
        .into_iter()
        .flatten()
        .collect();
    if !problems.is_empty() {
        bail!(
            "this machine cannot run Spark yet:\n  - {}",
            problems.join("\n  - ")
        );
    }
    Ok(())
}

/// Checks that this machine can run the native library in Comet's jar.
pub(crate) fn check_comet() -> Result<()> {
    use std::env::consts::{ARCH, OS};
    if !matches!((OS, ARCH), ("linux", "x86_64" | "aarch64")) {
        bail!("--comet needs Linux on x86_64 or aarch64, but this is {OS} on {ARCH}");
    }
    #[cfg(target_arch = "x86_64")]
    if !is_x86_feature_detected!("avx2") {
        bail!("--comet needs a processor with AVX2");
    }
    Ok(())
}

/// The standard output and error of a program; `None` if it cannot be started or fails.
fn output_of(program: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    let text = [output.stdout, output.stderr].concat();
    Some(String::from_utf8_lossy(&text).into_owned())
}

fn java() -> Result<(), String> {
    let home = std::env::var_os("JAVA_HOME").filter(|home| !home.is_empty());
    let program = home.map_or_else(|| "java".into(), |home| Path::new(&home).join("bin/java"));
    let version = output_of(&program, &["-version"]).and_then(|text| java_version(&text));
    let problem = match version {
        Some(version) if version >= MIN_JAVA => return Ok(()),
        Some(version) => format!("{} is version {version}", program.display()),
        None => format!("{} does not run", program.display()),
    };
    Err(format!(
        "Java {MIN_JAVA} or later: {problem}. Install openjdk-17-jdk-headless or a later one, or set JAVA_HOME."
    ))
}

/// The feature version in what `java -version` prints: `"17.0.15"` → 17, `"1.8.0_392"` → 8.
fn java_version(text: &str) -> Option<u32> {
    let mut parts = text.split('"').nth(1)?.split(['.', '-', '_', '+']);
    match parts.next()?.parse().ok()? {
        1 => parts.next()?.parse().ok(),
        version => Some(version),
    }
}

/// A Python program that prints the reasons why pyspark cannot be installed in a directory. The program prints nothing if
/// the installation is possible. The directory need not exist yet.
const PYTHON_PROBE: &str = "\
import pathlib, shutil, sys
cache = pathlib.Path(sys.argv[1]).absolute()
free = shutil.disk_usage(next(p for p in [cache, *cache.parents] if p.is_dir())).free
if sys.version_info < (3, 11):
    print('Python 3.11 or later: python3 is version %d.%d.' % sys.version_info[:2])
try:
    import ensurepip, venv
except ImportError:
    print('Python with venv and pip: install python3-venv.')
if free < int(sys.argv[2]) and not (cache / sys.argv[3]).is_dir():
    print('Disk space: %.1f GB are free in %s, 3 GB are needed. LIBRA_CACHE_DIR selects another directory.' % (free / 1e9, cache))
";

fn python(cache: &Path, spark: &str) -> Result<(), String> {
    let cache = cache.to_string_lossy();
    let (disk, venv) = (MIN_DISK.to_string(), crate::install::venv_name(spark));
    match output_of(
        Path::new("python3"),
        &["-c", PYTHON_PROBE, &cache, &disk, &venv],
    ) {
        Some(text) if text.trim().is_empty() => Ok(()),
        Some(text) => Err(text.trim().replace('\n', "\n  - ")),
        None => Err(
            "Python 3.11 or later: python3 does not run. Install python3 and python3-venv."
                .to_owned(),
        ),
    }
}

/// Available memory in bytes; `None` if the system does not report it.
pub(crate) fn available_memory() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_java_major_version_is_parsed_from_old_and_new_formats() {
        for (text, version) in [
            (
                "openjdk version \"17.0.15\" 2025-04-15\nOpenJDK Runtime",
                Some(17),
            ),
            ("java version \"1.8.0_392\"", Some(8)),
            ("openjdk version \"21\" 2023-09-19", Some(21)),
            ("openjdk version \"24-ea\"", Some(24)),
            ("command not found", None),
            ("version \"x\"", None),
        ] {
            assert_eq!(java_version(text), version, "{text}");
        }
    }

    #[test]
    fn a_full_disk_is_reported_before_the_download() {
        let problem = python(Path::new("/proc"), "4.3.0").unwrap_err();
        assert!(
            problem.starts_with("Disk space: 0.0 GB are free in /proc"),
            "{problem}"
        );
    }
}
