//! The interactive prompt. It reads lines up to a semicolon, keeps a history in the user's cache directory, and completes
//! keywords.

use std::path::PathBuf;

use libra_proto::sql::{KEYWORDS, split};
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{Config, Context, Editor, Helper};

use super::client::Client;
use super::destination::Destination;
use super::error::SqlError;
use super::{client, run_one};
use crate::arguments::SqlArguments;
use crate::report::Failure;
use crate::tell;

/// Maximum number of entries in the history.
const MAX_HISTORY: usize = 1_000;

const PROMPT: &str = "libra> ";
/// Prompt for further lines of a statement.
const CONTINUATION: &str = "    -> ";

const HELP: &str = "\
A statement ends with a semicolon and may take several lines.
  help     shows this text
  exit     quits; Ctrl-D does too
  \\x       toggles between tables and expanded output (one column per line)
  Ctrl-C   cancels the running statement, stops a long output, or drops the input
  Tab      completes keywords
  Up       shows earlier input; Ctrl-R searches it
Long tables open in $PAGER (or less); press q to close them. Start with PAGER= to turn this off.";

type Prompt = Editor<Sql, FileHistory>;

/// Reads and runs statements until the user exits.
pub(super) async fn prompt(arguments: SqlArguments) -> Result<(), SqlError> {
    let failed = |source: std::io::Error| SqlError::Input {
        from: "the terminal".to_owned(),
        source,
    };
    let (client, mut to) = (client(&arguments)?, Destination::of(&arguments)?);
    let mut editor = editor().map_err(|e| failed(std::io::Error::other(e)))?;
    let history = history_file();
    if let Some(file) = &history {
        // An error is ignored: the file does not exist at the first start.
        let _ = editor.load_history(file);
    }
    tell(&format!(
        "coordinator {}, {}; end statements with `;`, type `help` for help or `exit` to quit",
        client.base(),
        match &arguments.session {
            Some(name) => format!("session {name}"),
            None => "a session of your own".to_owned(),
        }
    ));
    let mut input = String::new();
    loop {
        let prompt = if input.is_empty() {
            PROMPT
        } else {
            CONTINUATION
        };
        let read = tokio::task::spawn_blocking(move || {
            let line = editor.readline(prompt);
            (editor, line)
        });
        let line;
        (editor, line) = read.await.map_err(|e| failed(std::io::Error::other(e)))?;
        match line {
            Ok(line) => input.push_str(&line),
            Err(ReadlineError::Interrupted) => {
                input.clear();
                continue;
            }
            Err(ReadlineError::Eof) => break,
            Err(e) => return Err(failed(std::io::Error::other(e))),
        }
        let command = Command::of(&input);
        if command == Command::Incomplete {
            input.push('\n');
            continue;
        }
        // A failure to update the history must not prevent the statement from running.
        let _ = editor.add_history_entry(input.trim());
        match command {
            Command::Exit => break,
            Command::Help => tell(HELP),
            Command::Expand(expanded) => {
                to.expanded = expanded.unwrap_or(!to.expanded);
                let how = if to.expanded {
                    "one column a line"
                } else {
                    "tables"
                };
                tell(&format!("rows are shown as {how}"));
            }
            Command::Run(statements) => run(&client, &arguments, &to, &statements).await,
            Command::Incomplete => {}
        }
        input.clear();
    }
    save_history(&mut editor, history);
    client.close().await;
    Ok(())
}

async fn run(client: &Client, arguments: &SqlArguments, to: &Destination, statements: &[String]) {
    for code in statements {
        if let Err(e) = run_one(client, arguments, to, code).await {
            Failure::new(super::EXIT_FAILED, &e).report();
            break;
        }
    }
}

fn editor() -> rustyline::Result<Prompt> {
    let config = Config::builder()
        .max_history_size(MAX_HISTORY)?
        .history_ignore_dups(true)?
        .build();
    let mut editor = Editor::with_config(config)?;
    editor.set_helper(Some(Sql));
    Ok(editor)
}

/// The path of the file `sql_history`. It is in `$LIBRA_CACHE_DIR`, or else in `libra` below the user's cache directory.
fn history_file() -> Option<PathBuf> {
    let directory = |name, below| {
        let value = std::env::var_os(name).filter(|value| !value.is_empty())?;
        Some(PathBuf::from(value).join(below))
    };
    let cache = directory("LIBRA_CACHE_DIR", "")
        .or_else(|| directory("XDG_CACHE_HOME", "libra"))
        .or_else(|| directory("HOME", ".cache/libra"))?;
    Some(cache.join("sql_history"))
}

/// Saves the history. Errors are ignored.
fn save_history(editor: &mut Prompt, file: Option<PathBuf>) {
    let Some(file) = file else { return };
    let created = file.parent().map_or(Ok(()), std::fs::create_dir_all);
    if created.is_ok() {
        let _ = editor.save_history(&file);
    }
}

/// A command that was typed at the prompt.
#[derive(Debug, PartialEq, Eq)]
enum Command {
    /// The statement has no end yet: more lines are needed.
    Incomplete,
    Run(Vec<String>),
    Help,
    /// Turns the output with one column per line on or off; `None` = toggle.
    Expand(Option<bool>),
    Exit,
}

impl Command {
    fn of(input: &str) -> Self {
        let word = input.trim().trim_end_matches(';').trim();
        match word.to_ascii_lowercase().as_str() {
            "exit" | "quit" | "\\q" => return Self::Exit,
            "help" | "?" | "\\?" | "\\h" => return Self::Help,
            "\\x" => return Self::Expand(None),
            "\\x on" => return Self::Expand(Some(true)),
            "\\x off" => return Self::Expand(Some(false)),
            _ => {}
        }
        let script = split(input);
        match script.rest {
            Some(_) => Self::Incomplete,
            None => Self::Run(script.statements),
        }
    }
}

/// Completes SQL keywords in the editor.
struct Sql;

impl Helper for Sql {}
impl Highlighter for Sql {}
impl Validator for Sql {}

impl Hinter for Sql {
    type Hint = String;
}

impl Completer for Sql {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        Ok(completions(line, position))
    }
}

/// Completes the word before `position`, in lower or upper case as typed. Returns the index where the word starts, and
/// the candidates.
fn completions(line: &str, position: usize) -> (usize, Vec<Pair>) {
    let before = line.get(..position).unwrap_or(line);
    let start = before
        .rfind(|c: char| !(c.is_alphanumeric() || c == '_'))
        .map_or(0, |at| {
            at + before[at..].chars().next().map_or(1, char::len_utf8)
        });
    let word = &before[start..];
    if word.is_empty() {
        return (start, Vec::new());
    }
    let is_lower = word.chars().any(char::is_lowercase);
    let upper = word.to_uppercase();
    let matching = KEYWORDS
        .split(' ')
        .filter(|keyword| keyword.starts_with(&upper));
    let pairs = matching.map(|keyword| {
        let text = if is_lower {
            keyword.to_lowercase()
        } else {
            keyword.to_owned()
        };
        Pair {
            display: text.clone(),
            replacement: text,
        }
    });
    (start, pairs.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sql_input_is_incomplete_until_its_final_semicolon() {
        let run = |statements: &[&str]| {
            Command::Run(statements.iter().map(|code| (*code).to_owned()).collect())
        };
        for (input, expected) in [
            ("", run(&[])),
            ("  ", run(&[])),
            ("-- x", run(&[])),
            ("SELECT 1;", run(&["SELECT 1"])),
            ("select 1; select 2;\n", run(&["select 1", "select 2"])),
            ("exit", Command::Exit),
            ("QUIT;", Command::Exit),
            ("help", Command::Help),
            ("?", Command::Help),
            ("\\x", Command::Expand(None)),
            ("\\x off;", Command::Expand(Some(false))),
            ("SELECT 1", Command::Incomplete),
            ("SELECT\nhelp", Command::Incomplete),
            ("SELECT ';", Command::Incomplete),
            ("SELECT 1; SELECT 2", Command::Incomplete),
            ("BEGIN SELECT 1;", Command::Incomplete),
            ("/* x;", Command::Incomplete),
        ] {
            assert_eq!(Command::of(input), expected, "{input}");
        }
    }

    #[test]
    fn keyword_completion_keeps_the_typed_case() {
        let words = |line: &str| -> Vec<String> {
            let (_, pairs) = completions(line, line.len());
            pairs.into_iter().map(|pair| pair.replacement).collect()
        };
        assert_eq!(words("sel"), ["select"]);
        assert_eq!(words("SELECT * FR"), ["FROM"]);
        assert_eq!(words("é,wh"), ["when", "where"]);
        assert_eq!(words("SELECT "), [""; 0]);
        assert_eq!(completions("SELECT * FR", 11).0, 9);
        assert_eq!(completions("é,wh", 5).0, 3);
    }
}
