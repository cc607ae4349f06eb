//! Styles. Red is broken, yellow is at risk, green is healthy and dim is unimportant. Every state also has a word or a
//! symbol. Only the terminal's own colours are used, because its palette suits its background, light or dark.

use ratatui::style::{Color, Modifier, Style};

use logbus_watch::rows::Health;

/// The styles of a screen.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Theme {
    colour: bool,
    is_ascii: bool,
}

impl Theme {
    /// Creates a theme with colour.
    pub const fn coloured() -> Theme {
        Theme { colour: true, is_ascii: false }
    }

    /// Creates a theme without colour, for `NO_COLOR` (no-color.org). It still uses bold and inverse video.
    pub const fn plain() -> Theme {
        Theme { colour: false, is_ascii: false }
    }

    /// Returns the theme for a terminal without Unicode.
    pub(crate) const fn in_ascii(self) -> Theme {
        Theme { is_ascii: true, ..self }
    }

    pub(super) const fn is_ascii(&self) -> bool {
        self.is_ascii
    }

    /// Returns the style of what is known to be healthy.
    pub(super) fn good(&self) -> Style {
        self.accent(Color::Green)
    }

    /// Returns the style of charts of traffic and size.
    pub(super) fn traffic(&self) -> Style {
        self.accent(Color::Cyan)
    }

    /// Returns the style of charts of lag.
    pub(super) fn lag(&self) -> Style {
        self.accent(Color::Magenta)
    }

    /// Returns the style for a health level.
    pub(super) fn health(&self, health: Health) -> Style {
        match health {
            Health::Ok => Style::new(),
            Health::NotKnown | Health::AtRisk => self.in_colour(Color::Yellow),
            Health::Broken => self.in_colour(Color::Red),
        }
    }

    /// Returns the style of headings.
    pub(super) fn heading(&self) -> Style {
        Style::new().add_modifier(Modifier::BOLD)
    }

    /// Returns the style of secondary text.
    pub(super) fn dim(&self) -> Style {
        Style::new().add_modifier(Modifier::DIM)
    }

    /// Returns the style of the selected row.
    pub(super) fn selected(&self) -> Style {
        Style::new().add_modifier(Modifier::REVERSED)
    }

    /// Returns the style of a profile's name.
    pub(super) fn profile(&self, color: logbus_settings::Color) -> Style {
        use logbus_settings::Color as Named;
        let (text, background) = match color {
            Named::Red => (Color::White, Color::Red),
            Named::Yellow => (Color::Black, Color::Yellow),
            Named::Green => (Color::Black, Color::Green),
            Named::Cyan => (Color::Black, Color::Cyan),
            Named::Blue => (Color::White, Color::Blue),
            Named::Magenta => (Color::White, Color::Magenta),
        };
        if self.colour { self.heading().fg(text).bg(background) } else { self.heading().patch(self.selected()) }
    }

    fn accent(&self, colour: Color) -> Style {
        if self.colour { Style::new().fg(colour) } else { Style::new() }
    }

    fn in_colour(&self, colour: Color) -> Style {
        if self.colour { Style::new().fg(colour) } else { Style::new().add_modifier(Modifier::BOLD) }
    }
}
