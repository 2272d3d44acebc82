//! Installs a fixed version of pyspark once, with pip, in a virtual environment in the cache directory. Since version
//! 25.2, pip resumes broken downloads by itself.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use crate::programs::Pyspark;
use crate::watchdog::{self, tail};
use crate::{Stop, say};

/// Packages that Spark needs for functions in Python, and for their sandbox.
const PACKAGES: [&str; 4] = [
    "pandas==2.3.3",
    "pyarrow==26.0.1",
    "landlock==1.0.0.dev5",
    "pyseccomp==0.1.2",
];
/// File that is written last. An installation without it is incomplete and is repeated.
const MARKER: &str = ".libra-complete";
/// File that is written after the installation of [`PACKAGES`]. Contains their names and versions.
const PACKAGES_MARKER: &str = ".libra-packages";
/// Settings that turn off compression in setuptools. Compressing would take 10 s, and pip unpacks the wheel at once.
const WITHOUT_COMPRESSION: &str = "[bdist_wheel]\ncompression = stored\n";
/// How often the progress of the download is printed.
const PROGRESS_EVERY: Duration = Duration::from_secs(10);
/// Number of lines from the end of pip's output that an error message shows.
const TAIL_LINES: usize = 15;

/// Name of the directory for the virtual environment, in the cache directory.
pub(crate) fn venv_name(version: &str) -> String {
    format!("pyspark-{version}")
}

/// `$LIBRA_CACHE_DIR`, else `libra` in the user's cache directory.
pub(crate) fn cache_directory() -> Result<PathBuf> {
    let directory = |name, below| {
        let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
        Some(Path::new(&value).join(below))
    };
    let cache = directory("LIBRA_CACHE_DIR", "")
        .or_else(|| directory("XDG_CACHE_HOME", "libra"))
        .or_else(|| directory("HOME", ".cache/libra"))
        .context("no cache directory: set LIBRA_CACHE_DIR or HOME")?;
    Ok(std::path::absolute(cache)?)
}

/// Finds pyspark in the cache directory, or installs it. Spark can start after that, but Python functions also need
/// [`packages`].
pub(crate) fn pyspark(cache: &Path, version: &str, stop: &Stop) -> Result<Pyspark> {
    let venv = cache.join(venv_name(version));
    if let Some(pyspark) = installed(&venv) {
        return Ok(pyspark);
    }
    let _lock = lock(cache)?;
    match installed(&venv) {
        Some(pyspark) => Ok(pyspark),
        None => install_pyspark(&venv, version, &log_file(cache, version), stop),
    }
}

/// Installs the packages that Spark needs for Python functions, if they are missing. All other features of Spark work
/// without these packages.
pub(crate) fn packages(cache: &Path, version: &str, stop: &Stop) {
    let venv = cache.join(venv_name(version));
    if has_packages(&venv) {
        return;
    }
    let installing = lock(cache).and_then(|_lock| {
        if has_packages(&venv) {
            return Ok(());
        }
        install_packages(&venv, &log_file(cache, version), stop)
    });
    if let Err(error) = installing
        && !stop.is_requested()
    {
        say(&format!(
            "Spark runs without functions in Python: {error:#}"
        ));
    }
}

/// Locks the cache directory against other programs that install something there.
pub(crate) fn lock(cache: &Path) -> Result<File> {
    std::fs::create_dir_all(cache).with_context(|| cache.display().to_string())?;
    let lock = File::create(cache.join("install.lock"))?;
    if lock.try_lock().is_err() {
        say("waiting for another `libra dev` to finish installing pyspark or jars");
        lock.lock()?;
    }
    Ok(lock)
}

fn log_file(cache: &Path, version: &str) -> PathBuf {
    cache.join(format!("{}.log", venv_name(version)))
}

fn install_pyspark(venv: &Path, version: &str, log: &Path, stop: &Stop) -> Result<Pyspark> {
    let began = Instant::now();
    say(&format!(
        "installing pyspark {version} in {} (once; 460 MB to download)",
        venv.display()
    ));
    remove(venv).with_context(|| format!("cannot remove {}", venv.display()))?;
    File::create(log)?;
    let mut make_venv = Command::new("python3");
    make_venv.args(["-m", "venv"]).arg(venv);
    let package = format!("pyspark=={version}");
    let mut install = pip(
        venv,
        &[
            "--no-compile",
            "--no-cache-dir",
            "--progress-bar=raw",
            &package,
        ],
    );
    let options = venv.with_file_name("setuptools.cfg");
    std::fs::write(&options, WITHOUT_COMPRESSION)?;
    install.env("DIST_EXTRA_CONFIG", &options);
    for command in [make_venv, pip(venv, &["--upgrade", "pip>=25.2"]), install] {
        run(command, log, stop)?;
    }
    std::fs::write(venv.join(MARKER), version)?;
    let pyspark = installed(venv)
        .with_context(|| format!("pip has installed no Spark; see {}", log.display()))?;
    let seconds = began.elapsed().as_secs();
    say(&format!("installed pyspark {version} in {seconds} s"));
    Ok(pyspark)
}

fn has_packages(venv: &Path) -> bool {
    let listed = std::fs::read_to_string(venv.join(PACKAGES_MARKER));
    listed.is_ok_and(|listed| listed == PACKAGES.join("\n"))
}

fn install_packages(venv: &Path, log: &Path, stop: &Stop) -> Result<()> {
    say("installing pandas and pyarrow for Python UDFs (once)");
    let options = ["--no-compile", "--no-cache-dir"];
    let command = pip(venv, &[&options[..], &PACKAGES[..]].concat());
    run(command, log, stop)?;
    std::fs::write(venv.join(PACKAGES_MARKER), PACKAGES.join("\n"))?;
    say("installed pandas and pyarrow: Python UDFs now work");
    Ok(())
}

fn pip(venv: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(venv.join("bin/python"));
    command.args(["-m", "pip", "--disable-pip-version-check"]);
    command.args(["--no-input", "install"]).args(arguments);
    command
}

fn installed(venv: &Path) -> Option<Pyspark> {
    if !venv.join(MARKER).is_file() {
        return None;
    }
    let mut versions = std::fs::read_dir(venv.join("lib"))
        .ok()?
        .filter_map(Result::ok);
    let home = versions.find_map(|version| {
        let home = version.path().join("site-packages/pyspark");
        home.join("bin/spark-submit").is_file().then_some(home)
    })?;
    Some(Pyspark {
        python: venv.join("bin/python"),
        home,
        java_home: None,
    })
}

/// Removes a directory if it exists.
pub(crate) fn remove(directory: &Path) -> std::io::Result<()> {
    match std::fs::remove_dir_all(directory) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Runs one command of the installation, and prints the progress of its download. Ends the command if `stop` is
/// requested.
fn run(mut command: Command, log: &Path, stop: &Stop) -> Result<()> {
    command.env_remove("PYTHONHOME").env_remove("PYTHONPATH");
    let program = watchdog::start(&command, Duration::ZERO, Some(log), None)?;
    let mut next_report = Instant::now() + PROGRESS_EVERY;
    let status = program.wait(stop, || {
        if Instant::now() >= next_report {
            next_report += PROGRESS_EVERY;
            if let Some((done, total)) = progress(&tail(log, 1)) {
                say(&format!("pyspark: {done} of {total} MB downloaded"));
            }
        }
    })?;
    if !status.success() {
        let (log, end) = (log.display(), tail(log, TAIL_LINES));
        bail!("pip failed; the end of {log}:{end}");
    }
    Ok(())
}

/// Reads the downloaded and the total megabytes from pip's line `Progress 12345678 of 455910862`.
fn progress(line: &str) -> Option<(u64, u64)> {
    let (done, total) = line.trim().strip_prefix("Progress ")?.split_once(" of ")?;
    let megabytes = |bytes: &str| bytes.parse::<u64>().ok().map(|bytes| bytes / 1_000_000);
    Some((megabytes(done)?, megabytes(total)?))
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn pip_progress_lines_are_parsed_into_megabytes() {
        assert_eq!(
            progress("\n  Progress 12345678 of 455910862"),
            Some((12, 455))
        );
        assert_eq!(progress("\n  Installing collected packages: pyspark"), None);
    }

    #[test]
    fn an_interrupted_installation_is_not_used() {
        let venv = TempDir::new().unwrap();
        let bin = venv.path().join("lib/python3.11/site-packages/pyspark/bin");
        std::fs::create_dir_all(&bin).unwrap();
        std::fs::write(bin.join("spark-submit"), "").unwrap();
        assert!(installed(venv.path()).is_none());
        std::fs::write(venv.path().join(MARKER), "").unwrap();
        assert!(installed(venv.path()).is_some());
    }
}
