//! Chooses the jar of Libra's plug-in for the drivers that this node launches.

use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io, thread};

use libra_service::plugin::offered_jar;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use tokio::sync::oneshot;
use uuid::Uuid;

/// Location of the plug-in's jar in the container images.
pub(crate) const JAR_IN_IMAGE: &str = "local:///opt/libra/libra-spark.jar";

/// Returns the plug-in's jar for the Spark in `spark_home`, and lets the REST port offer it. Builds the jar in
/// `directory` only if neither the release nor the image has one. The image's jar is used only for the node's main
/// Spark.
///
/// # Errors
/// A message for users. The most frequent reason is a missing JDK.
pub(crate) async fn plugin_jar(
    directory: &Path,
    spark_home: &Path,
    is_main_spark: bool,
) -> Result<PathBuf, String> {
    let (directory, spark_home) = (directory.to_owned(), spark_home.to_owned());
    let (sender, receiver) = oneshot::channel();
    // Not `spawn_blocking`, because a node that stops must not wait for the compiler.
    thread::spawn(move || sender.send(provide(&directory, &spark_home, is_main_spark)));
    let jar = receiver.await.map_err(io::Error::other).and_then(|jar| jar);
    jar.map_err(|error| {
        format!(
            "cannot build libra-spark.jar: {error}. The build needs a JDK and a Spark installation in \
             spark.launch.spark-home. Alternatively, set spark.launch.jar to the released jar for your Spark version"
        )
    })
}

fn provide(directory: &Path, spark_home: &Path, is_main_spark: bool) -> io::Result<PathBuf> {
    // The launchers of servers and of batches need the same jar. The second one finds it built.
    static BUILDING: Mutex<()> = Mutex::new(());
    let _building = BUILDING.lock();
    fs::create_dir_all(directory)?;
    let in_image = JAR_IN_IMAGE
        .strip_prefix("local://")
        .map(PathBuf::from)
        .filter(|it| is_main_spark && it.is_file());
    let jar = match libra_spark_plugin::shipped(spark_home).or(in_image) {
        Some(jar) => jar,
        None => libra_spark_plugin::build(spark_home, directory)?,
    };
    // The link changes in one step, because a worker may fetch the jar meanwhile.
    let link = directory.join(format!("link-{}", Uuid::new_v4()));
    // Some file systems have no links.
    symlink(std::path::absolute(&jar)?, &link).or_else(|_| fs::copy(&jar, &link).map(drop))?;
    fs::rename(link, offered_jar(directory))?;
    Ok(jar)
}

/// Characters that need no percent-encoding in a URL's path.
const PLAIN: AsciiSet = NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The URL of a file. Spark would misread a path without a scheme: to Spark, `#` starts a new name for the file, `,`
/// separates files, and `%20` is a blank.
pub(crate) fn file_url(path: &Path) -> String {
    format!(
        "file:{}",
        percent_encode(path.as_os_str().as_bytes(), &PLAIN)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_in_a_jar_path_are_percent_encoded() {
        for (built, url) in [
            ("/srv/my data/x.jar", "file:/srv/my%20data/x.jar"),
            ("/a,b#c%20/ü.jar", "file:/a%2Cb%23c%2520/%C3%BC.jar"),
        ] {
            assert_eq!(file_url(Path::new(built)), url);
        }
    }
}
