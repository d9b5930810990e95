//! The operator's terminal: a full screen, keys and a password.

use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use crossterm::style::{Attribute, Print, SetAttribute};
use crossterm::terminal::{self, Clear, ClearType};
use crossterm::{cursor, execute, queue};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;

use super::{OsRuntime, platform};
use crate::runtime::timeout;

const KEY_POLL: Duration = Duration::from_millis(40);

/// Reads a password without echo, or a line if standard input is not a terminal.
pub(crate) fn ask_password() -> io::Result<String> {
    if io::stdin().is_terminal() {
        return rpassword::prompt_password("Password: ");
    }
    io::stdin().lines().next().unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into()))
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Line {
    /// Invariant: it has no control characters.
    pub text: String,
    pub is_heading: bool,
}

pub(crate) enum Input {
    Key(char),
    Resize,
    /// Escape, Ctrl-C or a signal.
    Quit,
}

/// The whole terminal. Dropping it restores what was there.
pub struct Screen {
    signals: BoxStream<'static, &'static str>,
}

impl Screen {
    /// `None` unless both standard input and standard output are a terminal that can move its cursor.
    pub(crate) fn open() -> io::Result<Option<Screen>> {
        if !(io::stdin().is_terminal() && io::stdout().is_terminal())
            || std::env::var_os("TERM").is_some_and(|it| it == "dumb")
        {
            return Ok(None);
        }
        let screen = Screen { signals: platform::stop_signals()?.boxed() };
        terminal::enable_raw_mode()?;
        execute!(io::stdout(), terminal::EnterAlternateScreen, terminal::DisableLineWrap, cursor::Hide)?;
        Ok(Some(screen))
    }

    /// Columns and rows. A container's terminal may have no size.
    pub(crate) fn size(&self) -> (usize, usize) {
        let (columns, rows) =
            terminal::size().ok().filter(|size| size.0 > 0 && size.1 > 0).unwrap_or((80, 24));
        (columns.into(), rows.into())
    }

    pub(crate) fn draw(&self, lines: &[Line]) -> io::Result<()> {
        let (mut frame, empty) = (Vec::new(), Line::default());
        for row in 0..self.size().1 {
            let Line { text, is_heading } = lines.get(row).unwrap_or(&empty);
            assert!(!text.contains(char::is_control), "text is escaped before it reaches the terminal");
            let style = SetAttribute(if *is_heading { Attribute::Reverse } else { Attribute::Reset });
            queue!(frame, cursor::MoveTo(0, row as u16), Clear(ClearType::UntilNewLine), style, Print(text))?;
            queue!(frame, SetAttribute(Attribute::Reset))?;
        }
        io::stdout().write_all(&frame).and_then(|()| io::stdout().flush())
    }

    /// Cancellation-safe.
    pub(crate) async fn input(&mut self) -> io::Result<Input> {
        // A terminal that has hung up is always readable, and a poll of it never returns.
        while io::stdin().is_terminal() {
            if !event::poll(Duration::ZERO)? {
                match timeout::<OsRuntime, _>(KEY_POLL, self.signals.next()).await {
                    Some(_) => break,
                    None => continue,
                }
            }
            match event::read()? {
                Event::Resize(..) => return Ok(Input::Resize),
                Event::Key(KeyEvent { code, modifiers, kind: KeyEventKind::Press, .. }) => match code {
                    KeyCode::Esc => break,
                    KeyCode::Char('c') if modifiers.contains(KeyModifiers::CONTROL) => break,
                    KeyCode::Char(key) => return Ok(Input::Key(key)),
                    _ => {}
                },
                _ => {}
            }
        }
        Ok(Input::Quit)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // The terminal may be gone.
        let _ =
            execute!(io::stdout(), cursor::Show, terminal::EnableLineWrap, terminal::LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}
