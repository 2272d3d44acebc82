//! Style sheets, scripts and the icon. Their URLs contain a hash of the content, so that browsers can cache them for ever.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use xxhash_rust::xxh3::xxh3_64;

use crate::problem::Problem;

const CSS: &str = "text/css; charset=utf-8";
const JAVASCRIPT: &str = "text/javascript; charset=utf-8";

/// The JavaScript modules of the SQL editor, by name. The first one imports the others.
const EDITOR_SOURCES: [(&str, &str); 16] = [
    ("main", include_str!("editor/main.js")),
    ("api", include_str!("editor/api.js")),
    ("candidates", include_str!("editor/candidates.js")),
    ("catalog", include_str!("editor/catalog.js")),
    ("chart", include_str!("editor/chart.js")),
    ("choices", include_str!("editor/choices.js")),
    ("completion", include_str!("editor/completion.js")),
    ("dom", include_str!("editor/dom.js")),
    ("load", include_str!("editor/load.js")),
    ("parameters", include_str!("editor/parameters.js")),
    ("result", include_str!("editor/result.js")),
    ("runs", include_str!("editor/runs.js")),
    ("store", include_str!("editor/store.js")),
    ("tabs", include_str!("editor/tabs.js")),
    ("text", include_str!("editor/text.js")),
    ("values", include_str!("editor/values.js")),
];

/// A file that pages load.
pub(super) struct Asset {
    stem: &'static str,
    extension: &'static str,
    media_type: &'static str,
    text: String,
    hash: String,
}

pub(super) static STYLE: LazyLock<Asset> = LazyLock::new(|| {
    let text = include_str!("console.css");
    Asset::new("style", "css", CSS, text)
});
pub(super) static SCRIPT: LazyLock<Asset> = LazyLock::new(|| {
    let text = include_str!("console.js");
    Asset::new("script", "js", JAVASCRIPT, text)
});
pub(super) static ICON: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("icon", "svg", "image/svg+xml", include_str!("icon.svg")));
pub(super) static EDITOR_STYLE: LazyLock<Asset> =
    LazyLock::new(|| Asset::new("editor", "css", CSS, include_str!("editor/editor.css")));
/// The modules share one hash, so that each can import the others by their final URLs.
pub(super) static EDITOR_MODULES: LazyLock<[Asset; EDITOR_SOURCES.len()]> = LazyLock::new(|| {
    let hash = hash_of(&EDITOR_SOURCES.map(|(_, text)| text).concat());
    EDITOR_SOURCES.map(|(stem, text)| Asset {
        stem,
        extension: "js",
        media_type: JAVASCRIPT,
        text: text.replace(".js';\n", &format!("-{hash}.js';\n")),
        hash: hash.clone(),
    })
});

fn hash_of(text: &str) -> String {
    format!("{:016x}", xxh3_64(text.as_bytes()))
}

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
            text: text.to_owned(),
            hash: hash_of(text),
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
    let assets = [&*STYLE, &*SCRIPT, &*ICON, &*EDITOR_STYLE];
    let matches = |asset: &&Asset| {
        let rest = file.strip_prefix(asset.stem);
        rest.is_some_and(|rest| rest.starts_with('-') && rest.ends_with(asset.extension))
    };
    let asset = assets.into_iter().chain(&*EDITOR_MODULES).find(matches);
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
    Ok((headers, asset.text.as_str()).into_response())
}
