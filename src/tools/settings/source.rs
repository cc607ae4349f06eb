//! The origin of a setting.

use std::fmt;

use crate::PROFILE_VARIABLE;

/// How a profile was selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProfileChoice {
    /// With `-C`, or in the daemon's config file.
    Typed,
    /// With `LOGBUS_PROFILE`.
    Variable,
    /// With `logbus profiles use`.
    Current,
    /// It was not, but it has the address of the cluster, so its guards apply.
    SameAddress,
}

/// The origin of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// An option such as `-b`, `--ssh` or `-X`.
    CommandLine,
    /// A client file, with its path.
    File(String),
    /// A profile, with its name.
    Profile(String, ProfileChoice),
    /// The environment variable with this name.
    Variable(&'static str),
    /// Nothing sets it.
    Default,
}

impl Source {
    /// Returns whether a reader of the command line can see that it applies.
    pub(crate) const fn is_typed(&self) -> bool {
        matches!(self, Source::CommandLine | Source::File(_) | Source::Profile(_, ProfileChoice::Typed))
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::CommandLine => f.write_str("the command line"),
            Source::File(path) => f.write_str(path),
            Source::Profile(name, ProfileChoice::Typed) => write!(f, "profile {name}"),
            Source::Profile(name, ProfileChoice::Variable) => write!(f, "profile {name} ({PROFILE_VARIABLE})"),
            Source::Profile(name, ProfileChoice::Current) => write!(f, "the current profile {name}"),
            Source::Profile(name, ProfileChoice::SameAddress) => write!(f, "profile {name}, which has this address"),
            Source::Variable(name) => f.write_str(name),
            Source::Default => f.write_str("the default"),
        }
    }
}
