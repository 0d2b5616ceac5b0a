//! Reads command lines, with editing and history on a terminal, and splits them into words as a shell does.

use std::io::{self, BufRead as _, IsTerminal as _, Read as _, stdin, stdout};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use rustyline::error::ReadlineError;
use rustyline::{
    Cmd, ConditionalEventHandler, Config, DefaultEditor, Event, EventContext, EventHandler, KeyEvent, RepeatCount,
};

use super::say;

const PROMPT: &str = "> ";
const NOT_TEXT: &str = "the line is not UTF-8 text";
/// The terminals that the editor does not support.
const PLAIN_TERMINALS: [&str; 3] = ["dumb", "cons25", "emacs"];
/// The operating system would not pass a longer command line to `ctl`.
const LINE_BYTES_MAX: u64 = 2 << 20;

pub(super) enum Input {
    /// The words of a line, or the reason why it is invalid.
    Line(Result<Vec<String>, String>),
    /// Ctrl-C on an empty line.
    Interrupt,
    Eof,
}

/// Controls the thread that reads standard input. The terminal is in raw mode only while a line is requested.
pub(super) struct Prompt {
    requests: SyncSender<()>,
    /// A line was requested and has not arrived yet.
    is_pending: bool,
    /// The terminal's normal settings, if it supports line editing.
    settings: Option<Termios>,
}

impl Prompt {
    /// Starts the thread, which calls `deliver` once per request until the end of input.
    pub(super) fn start(deliver: impl Fn(Input) + Send + 'static) -> Prompt {
        let can_draw = stdout().is_terminal()
            && std::env::var_os("TERM")
                .is_none_or(|name| !PLAIN_TERMINALS.iter().any(|plain| name.eq_ignore_ascii_case(plain)));
        let editable = tcgetattr(stdin()).ok().filter(|_| can_draw);
        let (settings, mut editor) = editable.and_then(|settings| Some((settings, Editor::new().ok()?))).unzip();
        let (requests, requested) = sync_channel(1);
        std::thread::spawn(move || {
            for () in requested {
                match editor.as_mut().map_or_else(read_line, Editor::read_line) {
                    Ok(Input::Eof) | Err(_) => return deliver(Input::Eof),
                    Ok(input) => deliver(input),
                }
            }
        });
        Prompt { requests, is_pending: false, settings }
    }

    /// Requests a line, unless one is pending.
    pub(super) fn request(&mut self) {
        if std::mem::replace(&mut self.is_pending, true) {
            return;
        }
        if let Some(settings) = &self.settings {
            let mut raw = settings.clone();
            raw.make_raw();
            // Messages about members can appear at any time.
            raw.output_modes = settings.output_modes;
            let _ = tcsetattr(stdin(), OptionalActions::Now, &raw);
        }
        // The editor draws over this. Scripts wait for a line that starts with the prompt, without escape sequences.
        Prompt::show();
        let _ = self.requests.send(());
    }

    /// Ends the request and restores the terminal, which a killed command such as `top` may also have changed.
    pub(super) fn finish(&mut self) {
        self.is_pending = false;
        if let Some(settings) = &self.settings {
            let _ = tcsetattr(stdin(), OptionalActions::Now, settings);
        }
    }

    pub(super) fn show() {
        if stdin().is_terminal() {
            say(PROMPT);
        }
    }
}

struct Editor {
    lines: DefaultEditor,
    ctrl_c: CtrlC,
}

/// Records whether Ctrl-C was pressed on an empty line.
#[derive(Clone, Default)]
struct CtrlC(Arc<AtomicBool>);

impl ConditionalEventHandler for CtrlC {
    fn handle(&self, _: &Event, _: RepeatCount, _: bool, context: &EventContext<'_>) -> Option<Cmd> {
        self.0.store(context.line().is_empty(), Ordering::Relaxed);
        Some(Cmd::Interrupt)
    }
}

impl Editor {
    fn new() -> rustyline::Result<Editor> {
        // Bracketed paste would join several pasted commands into one.
        let config = Config::builder().auto_add_history(true).bracketed_paste(false).build();
        let (mut lines, ctrl_c) = (DefaultEditor::with_config(config)?, CtrlC::default());
        lines.bind_sequence(KeyEvent::ctrl('C'), EventHandler::Conditional(Box::new(ctrl_c.clone())));
        // The editor would drop a pasted tab.
        lines.bind_sequence(KeyEvent::from('\t'), Cmd::Insert(1, "\t".to_owned()));
        Ok(Editor { lines, ctrl_c })
    }

    fn read_line(&mut self) -> io::Result<Input> {
        Ok(match self.lines.readline(PROMPT) {
            Ok(line) => Input::Line(split(&line)),
            Err(ReadlineError::Interrupted) if self.ctrl_c.0.swap(false, Ordering::Relaxed) => Input::Interrupt,
            Err(ReadlineError::Interrupted) => Input::Line(Ok(Vec::new())),
            Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                Input::Line(Err(NOT_TEXT.to_owned()))
            }
            Err(ReadlineError::Eof) => Input::Eof,
            Err(error) => return Err(io::Error::other(error)),
        })
    }
}

fn read_line() -> io::Result<Input> {
    let mut line = Vec::new();
    Ok(Input::Line(match stdin().lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? as u64 {
        0 => return Ok(Input::Eof),
        LINE_BYTES_MAX if !line.ends_with(b"\n") => {
            stdin().lock().skip_until(b'\n')?;
            Err("the line is too long".to_owned())
        }
        _ => str::from_utf8(&line).map_err(|_| NOT_TEXT.to_owned()).and_then(split),
    }))
}

fn split(line: &str) -> Result<Vec<String>, String> {
    let line = line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    let words = shlex::split(line).ok_or("the line has an unclosed quote or ends with a backslash")?;
    // A comment would swallow a value such as #ff0000. It also swallows a further word, which reveals it.
    if !words.is_empty() && shlex::split(&format!("{line} x")).as_ref() == Some(&words) {
        return Err("put quotes around a word that starts with #".to_owned());
    }
    Ok(words)
}
