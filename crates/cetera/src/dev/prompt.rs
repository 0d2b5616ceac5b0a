//! Reads command lines, with editing and history on a terminal, and splits them into words as a shell does.

use std::io::{self, BufRead as _, ErrorKind, IsTerminal as _, Read as _, Stdin, stdin, stdout};
use std::sync::mpsc::{SyncSender, sync_channel};

use liner::{BasicCompleter, Context, Editor, Emacs, History, KeyMap as _};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use termion::event::Key;
use termion::input::{Keys, TermRead as _};

use super::say;

const PROMPT: &str = "> ";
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
        let can_draw = stdout().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb");
        let settings = tcgetattr(stdin()).ok().filter(|_| can_draw);
        let ((requests, requested), can_edit) = (sync_channel(1), settings.is_some());
        std::thread::spawn(move || {
            let (mut history, mut keys) = (History::new(), stdin().keys());
            for () in requested {
                match if can_edit { edit_line(&mut history, &mut keys) } else { read_line() } {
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

    /// Ends the request and restores the terminal.
    pub(super) fn finish(&mut self) {
        if std::mem::take(&mut self.is_pending)
            && let Some(settings) = &self.settings
        {
            let _ = tcsetattr(stdin(), OptionalActions::Now, settings);
        }
    }

    pub(super) fn show() {
        if stdin().is_terminal() {
            say(PROMPT);
        }
    }
}

fn edit_line(history: &mut History, keys: &mut Keys<Stdin>) -> io::Result<Input> {
    say("\r");
    let mut context = Context::new();
    let mut editor = Editor::new(stdout(), liner::Prompt::from(PROMPT), None, &mut context)?;
    let (mut bindings, mut completer) = (Emacs::new(), BasicCompleter::new(Vec::<String>::new()));
    loop {
        let (key, is_empty) = (keys.next().ok_or(ErrorKind::UnexpectedEof)??, editor.current_buffer().is_empty());
        if key == Key::Char('\t') {
            // The editor would drop a pasted tab.
            editor.insert_after_cursor('\t')?;
            continue;
        }
        // The editor gets the history only on demand. Otherwise, it would show old commands while the user types.
        if matches!(key, Key::Up | Key::Ctrl('p' | 'r' | 's') | Key::Alt('<' | '.')) {
            editor.context().history.buffers.clone_from(&history.buffers);
        }
        match bindings.handle_key(key, &mut editor, &mut completer) {
            Ok(true) => break,
            Ok(false) => {}
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            Err(_) => return Ok(if is_empty { Input::Interrupt } else { Input::Line(Ok(Vec::new())) }),
        }
    }
    let line = String::from(editor);
    if !line.trim().is_empty() {
        history.push(line.as_str().into())?;
    }
    Ok(Input::Line(split(&line)))
}

fn read_line() -> io::Result<Input> {
    let mut line = Vec::new();
    Ok(Input::Line(match stdin().lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? as u64 {
        0 => return Ok(Input::Eof),
        LINE_BYTES_MAX if !line.ends_with(b"\n") => {
            stdin().lock().skip_until(b'\n')?;
            Err("the line is too long".to_owned())
        }
        _ => str::from_utf8(&line).map_err(|_| "the line is not UTF-8 text".to_owned()).and_then(split),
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
