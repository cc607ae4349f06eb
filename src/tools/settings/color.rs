//! The color by which users recognize a profile.

use std::str::FromStr;

use logbus_client::Properties;

/// A profile's color. Every terminal has these six.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    Red,
    Yellow,
    Green,
    Cyan,
    Blue,
    Magenta,
}

impl Color {
    /// The config with the color's name.
    pub const CONFIG: &str = "logbus.color";
    const ALL: [Color; 6] = [Color::Red, Color::Yellow, Color::Green, Color::Cyan, Color::Blue, Color::Magenta];

    /// Returns the color that the properties name, if any.
    ///
    /// # Errors
    /// A message that lists the valid names.
    pub fn from_properties(properties: &Properties) -> Result<Option<Color>, String> {
        let name = properties.get(Color::CONFIG).filter(|name| !name.is_empty());
        name.map(str::parse).transpose().map_err(|problem| format!("invalid {}: {problem}", Color::CONFIG))
    }

    /// Returns the name in lower case.
    pub const fn name(self) -> &'static str {
        match self {
            Color::Red => "red",
            Color::Yellow => "yellow",
            Color::Green => "green",
            Color::Cyan => "cyan",
            Color::Blue => "blue",
            Color::Magenta => "magenta",
        }
    }
}

impl FromStr for Color {
    type Err = String;

    fn from_str(name: &str) -> Result<Color, String> {
        let found = Color::ALL.into_iter().find(|color| color.name().eq_ignore_ascii_case(name.trim()));
        found.ok_or_else(|| format!("`{name}` is not one of {}", Color::ALL.map(Color::name).join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_color_of_a_stored_profile() {
        let color = |text: &str| Color::from_properties(&Properties::parse(text.as_bytes()).unwrap());
        assert_eq!(color("bootstrap.servers=kafka:9092\nlogbus.color=red\n"), Ok(Some(Color::Red)));
        assert_eq!(color("bootstrap.servers=kafka:9092\n"), Ok(None));
        assert!(color("logbus.color=pink").unwrap_err().contains("red, yellow, green"));
    }
}
