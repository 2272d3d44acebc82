//! The files of a program. Files on this machine are uploaded.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use libra_api::StoredFile;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{Body, Method};
use tokio_util::io::ReaderStream;

use super::BatchError;
use crate::calls::{Calls, OnRefused};
use crate::credential::Unreadable;
use crate::tell;

/// The command announces uploads above this size, because they take a while.
const ANNOUNCED_BYTES: u64 = 16 << 20;

/// The files to upload, by the names under which the program finds them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Uploads(BTreeMap<String, PathBuf>);

/// The uploaded files, by name.
#[derive(Debug, Default)]
pub(super) struct Uploaded(BTreeMap<String, StoredFile>);

impl Uploaded {
    /// What to do if the next connection is refused. After a successful upload, a coordinator is known to exist: retry.
    pub(super) fn on_refused(&self) -> OnRefused {
        if self.0.is_empty() {
            OnRefused::Fail
        } else {
            OnRefused::Retry
        }
    }

    /// Adds the content's hash to `reference` if it names an uploaded file. The name alone is not enough, because
    /// somebody else may upload another file with the same name at the same time.
    pub(super) fn pin(&self, reference: &mut String) {
        let name = reference.strip_prefix("libra:").unwrap_or_default();
        let name = name.split('#').next().unwrap_or_default();
        if let Some(stored) = self.0.get(name) {
            let at = "libra:".len() + name.len();
            reference.insert_str(at, &format!("?sha256={}", stored.sha256));
        }
    }
}

impl Uploads {
    /// Returns how the batch refers to a file. A path on this machine is added to the uploads; URLs are not changed.
    pub(super) fn add(&mut self, file: &str) -> Result<String, BatchError> {
        if is_url(file) {
            return Ok(file.to_owned());
        }
        // `packages.tar.gz#env` is unpacked as `env`.
        let (path, mut alias) = match file.split_once('#') {
            Some((path, alias)) => (path, format!("#{alias}")),
            None => (file, String::new()),
        };
        let path = Path::new(path);
        let name = path.file_name().map(|name| name.to_string_lossy());
        let mut name = name.unwrap_or_default().into_owned();
        if name.starts_with('.') {
            // No upload has such a name, but a file in the working directory can have it.
            if alias.is_empty() {
                alias = format!("#{name}");
            }
            name.insert(0, '_');
        }
        if !path.is_file() {
            let path = path.display();
            let message = format!(
                "there is no file {path} here; if it is on the Spark cluster's machines, use local:{path}"
            );
            return Err(BatchError::Argument(message));
        }
        match self.0.get(&name) {
            Some(known) if known != path => {
                let message = format!(
                    "{} and {} have the same name: rename one of them",
                    known.display(),
                    path.display()
                );
                Err(BatchError::Argument(message))
            }
            _ => {
                let reference = format!("libra:{name}{alias}");
                self.0.insert(name, path.to_owned());
                Ok(reference)
            }
        }
    }

    /// Uploads all files.
    pub(super) async fn send(&self, calls: &Calls) -> Result<Uploaded, BatchError> {
        let mut uploaded = Uploaded::default();
        for (name, path) in &self.0 {
            let unreadable = |source| Unreadable {
                path: path.clone(),
                source,
            };
            let length = std::fs::metadata(path).map_err(unreadable)?.len();
            if length >= ANNOUNCED_BYTES {
                let size = crate::output::bytes(length);
                tell(&format!("uploading {name}, {size}"));
            }
            let url = format!(
                "/api/v1/files/{}",
                utf8_percent_encode(name, NON_ALPHANUMERIC)
            );
            File::open(path).map_err(unreadable)?;
            let request = || {
                let put = calls.request(Method::PUT, &url);
                match File::open(path) {
                    Ok(file) => {
                        let parts = ReaderStream::new(tokio::fs::File::from_std(file));
                        put.body(Body::wrap_stream(parts))
                    }
                    // The file was readable a moment ago. The request now has no body, so the coordinator refuses it.
                    Err(_) => put,
                }
            };
            let stored = calls
                .json("uploading", uploaded.on_refused(), request)
                .await?;
            uploaded.0.insert(name.clone(), stored);
        }
        Ok(uploaded)
    }
}

/// Whether a text names a file that Spark or Libra has, such as `s3a://bucket/job.py` or `local:/opt/job.jar`.
fn is_url(file: &str) -> bool {
    let scheme = file.split(['/', '#']).next().unwrap_or_default();
    scheme.contains(':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_this_machine_are_uploaded() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, "x").unwrap();
            path.display().to_string()
        };
        let mut uploads = Uploads::default();
        let add =
            |uploads: &mut Uploads, file: &str| uploads.add(file).map_err(|it| it.to_string());
        for url in [
            "s3a://b/job.py",
            "local:/opt/a.jar",
            "libra:job.py",
            "hdfs:///a#b",
        ] {
            assert_eq!(add(&mut uploads, url).as_deref(), Ok(url));
        }
        assert_eq!(uploads, Uploads::default());
        let job = path("job.py");
        assert_eq!(add(&mut uploads, &job).as_deref(), Ok("libra:job.py"));
        let archive = format!("{}#env", path("env.tar.gz"));
        assert_eq!(
            add(&mut uploads, &archive).as_deref(),
            Ok("libra:env.tar.gz#env")
        );
        assert_eq!(uploads.0.len(), 2);
        let hidden = add(&mut uploads, &path(".env"));
        assert_eq!(hidden.as_deref(), Ok("libra:_.env#.env"));
        let stored = StoredFile {
            name: "env.tar.gz".to_owned(),
            length: 1,
            sha256: "ab".to_owned(),
        };
        let uploaded = Uploaded(BTreeMap::from([(stored.name.clone(), stored)]));
        for (reference, expected) in [
            ("libra:env.tar.gz#env", "libra:env.tar.gz?sha256=ab#env"),
            ("libra:other.py", "libra:other.py"),
            ("s3a://b/env.tar.gz", "s3a://b/env.tar.gz"),
        ] {
            let mut reference = reference.to_owned();
            uploaded.pin(&mut reference);
            assert_eq!(reference, expected);
        }
        let error = add(&mut uploads, "/missing/x.py").unwrap_err();
        assert!(error.contains("local:/missing/x.py"), "{error}");
        std::fs::create_dir(directory.path().join("other")).unwrap();
        let other = path("other/job.py");
        assert!(add(&mut uploads, &other).unwrap_err().contains("same name"));
    }
}
