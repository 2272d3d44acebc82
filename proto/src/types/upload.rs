//! References to uploaded files, in the requests for batches.

use super::{FileName, InvalidId};

/// A reference to an uploaded file: `libra:job.py`, `libra:packages.zip#packages` or `libra:job.py?sha256=…`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UploadReference<'a> {
    pub name: &'a str,
    /// SHA-256 of the content, in hex. `None` = the content that the file has now.
    pub sha256: Option<&'a str>,
    /// The name that the file gets on the executors.
    alias: Option<&'a str>,
}

impl<'a> UploadReference<'a> {
    /// Reads a reference. `None` if the text is a path or URL for Spark.
    pub fn read(text: &'a str) -> Option<Self> {
        let text = text.strip_prefix("libra:")?;
        let (text, alias) = match text.split_once('#') {
            Some((text, alias)) => (text, Some(alias)),
            None => (text, None),
        };
        let (name, sha256) = match text.split_once("?sha256=") {
            Some((name, sha256)) => (name, Some(sha256)),
            None => (text, None),
        };
        Some(Self {
            name,
            sha256,
            alias,
        })
    }

    /// Checks the name and the hash.
    ///
    /// # Errors
    /// When the name or the hash is not valid.
    pub fn check(&self) -> Result<(), InvalidId> {
        self.name.parse::<FileName>()?;
        match self.sha256 {
            Some(sha256) if self.hash().is_none() => Err(InvalidId {
                what: "SHA-256",
                value: sha256.to_owned(),
                allowed: "64 hexadecimal digits after `?sha256=`",
            }),
            _ => Ok(()),
        }
    }

    /// The bytes of the hash. `None` if there is no hash, or no valid one.
    pub fn hash(&self) -> Option<Vec<u8>> {
        let digits = self.sha256?;
        let is_hex = digits.len() == 64 && digits.bytes().all(|it| it.is_ascii_hexdigit());
        let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).ok();
        is_hex.then(|| (0..64).step_by(2).filter_map(byte).collect())
    }

    /// The path of the file for `spark-submit`, in a directory with the uploaded files.
    pub fn path(&self) -> String {
        match self.alias {
            Some(alias) => format!("{}#{alias}", self.name),
            None => self.name.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upload_reference_parses_to_a_file_name_and_an_optional_hash() {
        let hash = "ab".repeat(32);
        for (text, name, path) in [
            ("libra:job.py".to_owned(), "job.py", "job.py"),
            ("libra:a.zip#b".to_owned(), "a.zip", "a.zip#b"),
            (format!("libra:a.zip?sha256={hash}#b"), "a.zip", "a.zip#b"),
        ] {
            let reference = UploadReference::read(&text).unwrap();
            assert_eq!((reference.name, reference.path().as_str()), (name, path));
            assert!(reference.check().is_ok(), "{text}");
            let expected = reference.sha256.map(|_| vec![0xab; 32]);
            assert_eq!(reference.hash(), expected);
        }
        for text in [
            "libra:",
            "libra:a/b",
            "libra:a?sha256=12",
            "libra:a?sha256=ä",
            "libra:a?x=1",
        ] {
            assert!(
                UploadReference::read(text).unwrap().check().is_err(),
                "{text}"
            );
        }
        assert_eq!(UploadReference::read("s3://libra:x/a.py"), None);
    }
}
