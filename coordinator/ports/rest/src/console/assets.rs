//! Style sheet, script and icon. Their URLs contain a hash of the content, so that browsers can cache them for ever.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use xxhash_rust::xxh3::xxh3_64;

use crate::problem::Problem;

/// A file that pages load.
pub(super) struct Asset {
    stem: &'static str,
    extension: &'static str,
    media_type: &'static str,
    text: &'static str,
    hash: String,
}

pub(super) static STYLE: LazyLock<Asset> = LazyLock::new(|| {
    let text = include_str!("console.css");
    Asset::new("style", "css", "text/css; charset=utf-8", text)
});
pub(super) static SCRIPT: LazyLock<Asset> = LazyLock::new(|| {
    let text = include_str!("console.js");
    Asset::new("script", "js", "text/javascript; charset=utf-8", text)
});
pub(super) static ICON: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("icon", "svg", "image/svg+xml", include_str!("icon.svg")));

impl Asset {
    fn new(
        stem: &'static str,
        extension: &'static str,
        media_type: &'static str,
        text: &'static str,
    ) -> Self {
        Self {
            stem,
            extension,
            media_type,
            text,
            hash: format!("{:016x}", xxh3_64(text.as_bytes())),
        }
    }

    /// The URL path of the file.
    pub(super) fn path(&self) -> String {
        format!("/console/{}-{}.{}", self.stem, self.hash, self.extension)
    }
}

/// Sends a file. During an upgrade, a page from another version of Libra may request a file with another hash. The
/// browser then gets this version's file, but must not cache it.
pub(super) async fn get(Path(file): Path<String>) -> Result<Response, Problem> {
    let assets = [&*STYLE, &*SCRIPT, &*ICON];
    let matches = |asset: &&Asset| {
        let rest = file.strip_prefix(asset.stem);
        rest.is_some_and(|rest| rest.starts_with('-') && rest.ends_with(asset.extension))
    };
    let asset = assets.into_iter().find(matches);
    let asset = asset.ok_or_else(|| Problem::of_status(StatusCode::NOT_FOUND))?;
    let caching = if asset.path().ends_with(&file) {
        "public, max-age=31536000, immutable"
    } else {
        "no-store"
    };
    let headers = [
        (header::CONTENT_TYPE, asset.media_type),
        (header::CACHE_CONTROL, caching),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, asset.text).into_response())
}
