//! Repeats a command until Ctrl-C (`--watch`). On a terminal the output is replaced, on a pipe each output is
//! appended.
//!
//! **Invariant:** Ctrl-C ends the command at once, also during a request, and the terminal is restored.

use std::fmt::Display;
use std::future::Future;
use std::io::{self, IsTerminal as _};
use std::pin::{Pin, pin};
use std::time::Duration;

use chrono::Utc;
use console::{Term, truncate_str};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::page::cut_lines;
use super::terminal::{Screen, keys};
use super::{Printable, Sink, render};
use crate::{shutdown, tell};

/// Reads a document and shows it. If `every` is set, repeats this at that interval until Ctrl-C, and shows `title`
/// above the document. Returns an error if the first read fails. Later read errors are shown, and reading goes on.
pub(crate) async fn watch<T: Printable, E: From<io::Error> + Display>(
    sink: &Sink,
    every: Option<Duration>,
    title: &str,
    mut read: impl AsyncFnMut() -> Result<T, E>,
) -> Result<(), E> {
    let first = read().await?;
    let Some(every) = every else {
        return sink.show(&first);
    };
    let shutdown = shutdown::requested()?;
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick is immediate, and the first document has been read already.
    ticks.tick().await;
    if io::stdout().is_terminal() {
        let terminal = Terminal::enter(Box::pin(shutdown))?;
        let title = format!("{title}   every {} s", every.as_secs());
        redraw_until_shutdown(
            terminal,
            *sink,
            ticks,
            Frame {
                title,
                document: first,
                error: None,
            },
            read,
        )
        .await
    } else {
        append_until_shutdown(*sink, ticks, Box::pin(shutdown), first, read).await
    }
}

async fn append_until_shutdown<T: Printable, E: From<io::Error> + Display>(
    sink: Sink,
    mut ticks: Interval,
    mut shutdown: Pin<Box<dyn Future<Output = ()> + Send>>,
    first: T,
    mut read: impl AsyncFnMut() -> Result<T, E>,
) -> Result<(), E> {
    sink.append(&first)?;
    loop {
        let next = async {
            ticks.tick().await;
            read().await
        };
        tokio::select! {
            () = &mut shutdown => return Ok(()),
            read = next => match read {
                Ok(document) => sink.append(&document)?,
                Err(error) => tell(&format!("libra: {error}")),
            },
        }
    }
}

async fn redraw_until_shutdown<T: Printable, E: From<io::Error> + Display>(
    mut terminal: Terminal,
    sink: Sink,
    mut ticks: Interval,
    mut frame: Frame<T>,
    mut read: impl AsyncFnMut() -> Result<T, E>,
) -> Result<(), E> {
    loop {
        terminal.draw(&frame, sink)?;
        let mut next = pin!(async {
            ticks.tick().await;
            read().await
        });
        let read = loop {
            tokio::select! {
                read = &mut next => break read,
                event = terminal.next_event() => match event {
                    TerminalEvent::Quit => return Ok(()),
                    TerminalEvent::Resized => terminal.draw(&frame, sink)?,
                },
            }
        };
        match read {
            Ok(document) => (frame.document, frame.error) = (document, None),
            Err(error) => frame.error = Some(error.to_string()),
        }
    }
}

struct Frame<T> {
    title: String,
    document: T,
    /// Error of the last read; `document` is then out of date.
    error: Option<String>,
}

impl<T: Printable> Frame<T> {
    /// Renders at most `rows` lines of at most `columns` characters.
    fn lines(&self, mut sink: Sink, columns: usize, rows: usize) -> io::Result<Vec<String>> {
        let now = Utc::now();
        let mut text = format!("{}   {} UTC   q ends\n", self.title, now.format("%H:%M:%S"));
        for line in self.error.iter().flat_map(|error| error.lines()) {
            text.push_str(&format!("! {line}\n"));
        }
        sink.style.columns = Some(u16::try_from(columns).unwrap_or(u16::MAX));
        sink.style.rows = Some(rows.saturating_sub(text.lines().count() + 1));
        text.push('\n');
        text.push_str(&render(
            &self.document,
            sink.format,
            sink.style,
            false,
            now,
        )?);
        let text = cut_lines(&text, rows);
        let lines = text
            .lines()
            .map(|line| truncate_str(line, columns, "…").into_owned());
        Ok(lines.collect())
    }
}

/// An event that is handled while the next document is read.
enum TerminalEvent {
    Quit,
    Resized,
}

struct Terminal {
    screen: Screen,
    keys: mpsc::Receiver<u8>,
    resized: Signal,
    shutdown: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Terminal {
    fn enter(shutdown: Pin<Box<dyn Future<Output = ()> + Send>>) -> io::Result<Self> {
        let resized = signal(SignalKind::window_change())?;
        Ok(Self {
            screen: Screen::enter(Term::stdout())?,
            keys: keys(),
            resized,
            shutdown,
        })
    }

    /// Waits for the next event. If the future is dropped, no event is lost: the next call returns it.
    async fn next_event(&mut self) -> TerminalEvent {
        loop {
            tokio::select! {
                () = &mut self.shutdown => return TerminalEvent::Quit,
                Some(key) = self.keys.recv() => if matches!(key, b'q' | b'Q') {
                    return TerminalEvent::Quit;
                },
                _ = self.resized.recv() => return TerminalEvent::Resized,
            }
        }
    }

    fn draw(&self, frame: &Frame<impl Printable>, sink: Sink) -> io::Result<()> {
        let (columns, rows) = self.screen.size();
        self.screen.show(&frame.lines(sink, columns, rows)?)
    }
}
