//! The files of a batch. For Livy, an absolute path without a scheme is in Hadoop's default file system. For
//! `spark-submit`, it is on the driver's disk.

use std::collections::BTreeMap;

/// The batch's driver replaces this with `fs.defaultFS`, because only it reads Hadoop's configuration.
const DEFAULT_FILE_SYSTEM: &str = "default-fs:";
/// The settings that are lists of files.
const LISTS: [&str; 8] = [
    "spark.archives",
    "spark.files",
    "spark.jars",
    "spark.submit.pyFiles",
    "spark.yarn.dist.archives",
    "spark.yarn.dist.files",
    "spark.yarn.dist.jars",
    "spark.yarn.dist.pyFiles",
];

pub(crate) fn resolve(path: &str) -> String {
    if path.starts_with('/') {
        format!("{DEFAULT_FILE_SYSTEM}{path}")
    } else {
        path.to_owned()
    }
}

pub(crate) fn resolve_all(paths: Option<Vec<String>>) -> Vec<String> {
    paths.into_iter().flatten().map(|it| resolve(&it)).collect()
}

pub(crate) fn resolve_in_settings(conf: &mut BTreeMap<String, String>) {
    for (_, list) in conf
        .iter_mut()
        .filter(|(key, _)| LISTS.contains(&key.as_str()))
    {
        let paths: Vec<_> = list.split(',').map(|it| resolve(it.trim())).collect();
        *list = paths.join(",");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absolute_paths_of_files_are_in_the_default_file_system() {
        let list = "/a.jar, s3a://b/c.jar,libra:d.jar,file:/e.jar";
        let mut conf =
            BTreeMap::from(["spark.jars", "spark.x"].map(|it| (it.to_owned(), list.to_owned())));
        resolve_in_settings(&mut conf);
        assert_eq!(
            conf["spark.jars"],
            "default-fs:/a.jar,s3a://b/c.jar,libra:d.jar,file:/e.jar"
        );
        assert_eq!(conf["spark.x"], list);
    }
}
