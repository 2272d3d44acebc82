//! The object stores of `--warehouse`: their URLs, their variables, and what their errors mean.

use anyhow::{Context as _, Result, ensure};

#[derive(Debug)]
pub(crate) struct Store {
    /// The part of `lake.py` that has its connector.
    pub(crate) part: &'static str,
    /// The prefixes of its environment variables.
    pub(crate) variables: &'static [&'static str],
    /// Options of Hadoop's shell that make it give up soon.
    pub(crate) few_retries: &'static str,
    scheme: &'static str,
    form: &'static str,
    name: &'static str,
    /// Its word for a bucket.
    bucket: &'static str,
    credentials: &'static str,
}

const S3: Store = Store {
    part: "s3a",
    variables: &["AWS_"],
    few_retries: "-Dfs.s3a.retry.limit=1 -Dfs.s3a.attempts.maximum=1 -Dfs.s3a.bucket.probe=2",
    scheme: "s3a://",
    form: "s3a://bucket/path",
    name: "Amazon S3 (AWS_ENDPOINT_URL is not set)",
    bucket: "bucket",
    credentials: "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE",
};
const AZURE: Store = Store {
    part: "abfs",
    variables: &["AZURE_"],
    few_retries: "-Dfs.azure.io.retry.max.retries=1 -Dfs.azure.oauth.token.fetch.retry.max.retries=1",
    scheme: "abfss://",
    form: "abfss://container@account.dfs.core.windows.net/path",
    name: "Azure Storage",
    bucket: "container",
    credentials: "AZURE_STORAGE_KEY, or another login of deploy/docs/lake.md",
};
const GOOGLE: Store = Store {
    part: "gs",
    variables: &["GOOGLE_", "CLOUDSDK_CONFIG"],
    few_retries: "-Dfs.gs.http.max.retry=1 -Dfs.gs.client.type=HTTP_API_CLIENT",
    scheme: "gs://",
    form: "gs://bucket/path",
    name: "Google Cloud Storage",
    bucket: "bucket",
    credentials: "GOOGLE_APPLICATION_CREDENTIALS, or run `gcloud auth application-default login`",
};

// What the connectors print.
const NO_CREDENTIALS: &[&str] = &[
    "Unable to load credentials",
    "Invalid configuration value detected for fs.azure.account.key",
    "Invalid account key",
    "default credentials were not found",
];
const REJECTED: &[&str] = &[
    "Status Code: 403",
    "\", 401, ",
    "\", 403, ",
    "401 Unauthorized",
    "403 Forbidden",
];
const NO_BUCKET: &[&str] = &["Bucket does not exist", "NoSuchBucket", NO_ROOT];
/// Ends the message of Hadoop's shell for the missing root of a bucket.
pub(crate) const NO_ROOT: &str = "/': No such file";

impl Store {
    pub(crate) fn of(url: &str) -> Option<Self> {
        let mut all = [S3, AZURE, GOOGLE].into_iter();
        all.find(|store| url.starts_with(store.scheme))
    }

    /// The root of the URL's bucket, if only a listing of it shows whether the bucket exists.
    pub(crate) fn root_to_check(&self, url: &str) -> Option<String> {
        (self.part != S3.part).then(|| url.split_inclusive('/').take(3).collect())
    }

    /// Says why Hadoop could not list the warehouse, and what to do.
    pub(crate) fn explain(&self, output: &str) -> String {
        let (store, bucket, keys) = (self.describe(), self.bucket, self.credentials);
        let says = |texts: &[&str]| texts.iter().any(|it| output.contains(it));
        if says(NO_CREDENTIALS) {
            format!("there are no keys for {store}. Set {keys}")
        } else if says(REJECTED) {
            format!(
                "{store} rejected the credentials, or they have no read access to this {bucket}. Check {keys}"
            )
        } else if says(NO_BUCKET) {
            format!("{store} has no such {bucket}. Create it first")
        } else {
            let mut lines = output.lines().map(|line| line.trim_start_matches('-'));
            let cause = lines.find_map(|line| line.strip_prefix("ls: "));
            // Hadoop says it twice.
            let cause = cause.and_then(|line| line.split(" (SDK Attempt").next());
            format!("cannot read from {store}: {}", cause.unwrap_or(output))
        }
    }

    fn describe(&self) -> String {
        let mut names = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"].into_iter();
        let endpoint = names.find_map(|name| {
            let url = std::env::var(name).ok().filter(|url| !url.is_empty())?;
            (self.part == S3.part).then(|| format!("the store at {name}={url}"))
        });
        endpoint.unwrap_or_else(|| self.name.to_owned())
    }
}

/// Checks the value of `--warehouse`, and returns it without a slash at its end.
pub(crate) fn warehouse(url: &str) -> Result<String> {
    let store = Store::of(url);
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let is_azure = scheme.starts_with("abfs") || scheme.starts_with("wasb");
    let has_login = rest.contains('@') && (!is_azure || rest.contains(':'));
    // This message leaves out the value, because it has a secret.
    ensure!(
        !has_login && !rest.contains("sig="),
        "--warehouse: the URL must not contain credentials; set {}",
        store.map_or("them in the environment", |it| it.credentials)
    );
    let store = store.with_context(|| {
        let (s3, azure, google) = (S3.form, AZURE.form, GOOGLE.form);
        format!("--warehouse {url}: expected {s3}, {azure} or {google}")
    })?;
    let (bucket, path) = rest
        .trim_end_matches('/')
        .split_once('/')
        .unwrap_or_default();
    let has_account = bucket.split_once('@').is_some_and(|it| it.1.contains('.'));
    let names = Vec::from_iter(bucket.splitn(2, '@').chain(path.split('/')));
    ensure!(
        has_account == is_azure && names.iter().all(|name| !["", ".", ".."].contains(name)),
        "--warehouse {url}: expected {}",
        store.form
    );
    // Hadoop takes some other characters for patterns, and Spark and Hive escape them differently.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-=".contains(c);
    ensure!(
        names.concat().chars().all(is_plain),
        "--warehouse {url}: the {} and path may contain only a-z, A-Z, 0-9 and ._-=",
        store.bucket
    );
    Ok(url.trim_end_matches('/').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warehouse_selects_the_connector_of_its_store() {
        for store in [S3, AZURE, GOOGLE] {
            assert_eq!(warehouse(&format!("{}/", store.form)).unwrap(), store.form);
            assert_eq!(Store::of(store.form).unwrap().part, store.part);
        }
    }

    #[test]
    fn an_invalid_warehouse_is_rejected_without_showing_its_secret() {
        for (url, message) in [
            ("s3://b/t", "expected s3a://bucket/path, abfss://"),
            ("wasbs://c@a.net/t", "or gs://bucket/path"),
            ("gs://b", "expected gs://"),
            ("abfss://a.net/t", "expected abfss://"),
            ("abfss://@a.net/t", "expected abfss://"),
            ("abfss://c@a/t", "expected abfss://"),
            ("abfss://c@a.net/t@u", "the container and path may"),
            ("abfss://c:X1@a.net/t", "set AZURE_STORAGE_KEY"),
            ("abfss://c@a.net/t?sig=X1", "set AZURE_STORAGE_KEY"),
            ("gs://X1@b/t", "set GOOGLE_"),
            ("s3://id:X1@b/t", "must not contain credentials"),
        ] {
            let error = warehouse(url).unwrap_err().to_string();
            assert!(error.contains(message) && !error.contains("X1"), "{error}");
        }
    }
}
