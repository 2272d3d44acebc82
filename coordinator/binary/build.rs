//! Lists the files that the plug-in's `build.sh` needs, so that the program can contain them.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

const PLUGIN: &str = "../spark-plugin";

fn main() -> io::Result<()> {
    env::set_current_dir(PLUGIN)?;
    let mut files = Vec::new();
    for path in ["build.sh", "src/main"] {
        println!("cargo::rerun-if-changed={PLUGIN}/{path}");
        list(Path::new(path), &mut files)?;
    }
    files.sort();
    let entries = files.iter().map(|file| {
        let file = file.display();
        format!(r#"("{file}", include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/", "{PLUGIN}/{file}")))"#)
    });
    let entries = entries.collect::<Vec<_>>().join(",\n");
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(out.join("sources.rs"), format!("[{entries}]"))
}

fn list(path: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| list(&entry?.path(), files));
    }
    // Only these extensions are embedded, because editors leave stray files in the source directories.
    let kind = path.extension().and_then(|kind| kind.to_str());
    if matches!(kind, Some("java" | "properties" | "py" | "sh" | "txt")) {
        files.push(path.to_owned());
    }
    Ok(())
}
