//! Character classes. They are exact for the characters of a topic name: ASCII letters and digits, `.`, `_` and `-`.

use std::fmt;

/// The general categories and scripts of Unicode 6.0, which RE2/J uses, that have no character of a topic name.
const OTHER_UNICODE_CLASSES: &str = "\
    Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid C \
    Canadian_Aboriginal Carian Cc Cf Cham Cherokee Co Coptic Cs Cuneiform Cypriot Cyrillic Deseret Devanagari \
    Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew \
    Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi Inscriptional_Parthian Javanese Kaithi Kannada \
    Katakana Kayah_Li Kharoshthi Khmer Lao Lepcha Limbu Linear_B Lisu Lm Lo Lt Lycian Lydian M Malayalam Mandaic Mc \
    Me Meetei_Mayek Mn Mongolian Myanmar New_Tai_Lue Nko Nl No Ogham Ol_Chiki Old_Italic Old_Persian \
    Old_South_Arabian Old_Turkic Oriya Osmanya Pe Pf Phags_Pa Phoenician Pi Ps Rejang Runic S Samaritan Saurashtra \
    Sc Shavian Sinhala Sk Sm So Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil Telugu \
    Thaana Thai Tibetan Tifinagh Ugaritic Unknown Vai Yi Z Zl Zp Zs";

/// The long s and the Kelvin sign, the only other characters that are a case of an ASCII letter.
const FOLDED_TO_ASCII: [(u32, u8); 2] = [(0x17F, b's'), (0x212A, b'k')];

/// A set of ASCII characters, with one bit for each. It is displayed in the syntax of the regex crate.
#[derive(Clone, Copy)]
pub(super) struct Class(u128);

impl Class {
    fn of(contains: impl Fn(&u8) -> bool) -> Class {
        Class((0..128).filter(contains).fold(0, |bits, c| bits | (1 << c)))
    }

    const fn contains(self, c: u8) -> bool {
        (self.0 >> c) & 1 == 1
    }

    /// Returns the class of the code points from `first` to `last`.
    pub(super) fn range(first: u32, last: u32, ignores_case: bool) -> Class {
        let has = |code: u32| (first..=last).contains(&code);
        let has_other_case = |c: u8| FOLDED_TO_ASCII.iter().any(|(code, ascii)| *ascii == c && has(*code));
        Class::of(|c| has(u32::from(*c)) || (ignores_case && has_other_case(*c))).folded_if(ignores_case)
    }

    /// Returns the class `[:name:]`.
    pub(super) fn posix(name: &str) -> Option<Class> {
        Some(match name {
            "alnum" => Class::of(u8::is_ascii_alphanumeric),
            "alpha" => Class::of(u8::is_ascii_alphabetic),
            "ascii" | "graph" | "print" => Class(u128::MAX),
            "blank" | "cntrl" | "space" => Class(0),
            "digit" => Class::of(u8::is_ascii_digit),
            "lower" => Class::of(u8::is_ascii_lowercase),
            "punct" => Class::of(u8::is_ascii_punctuation),
            "upper" => Class::of(u8::is_ascii_uppercase),
            "word" => Class::of(|c| c.is_ascii_alphanumeric() || *c == b'_'),
            "xdigit" => Class::of(u8::is_ascii_hexdigit),
            _ => return None,
        })
    }

    /// Returns the class `\p{name}`.
    pub(super) fn unicode(name: &str) -> Option<Class> {
        match name {
            "Any" => Class::posix("ascii"),
            "L" | "Latin" => Class::posix("alpha"),
            "Ll" => Class::posix("lower"),
            "Lu" => Class::posix("upper"),
            "N" | "Nd" => Class::posix("digit"),
            "P" => Class::posix("punct"),
            "Pc" => Some(Class(1 << b'_')),
            "Pd" => Some(Class(1 << b'-')),
            "Po" => Some(Class(1 << b'.')),
            "Common" => Some(Class::of(|c| !c.is_ascii_alphabetic())),
            _ => OTHER_UNICODE_CLASSES.split(' ').any(|other| other == name).then_some(Class(0)),
        }
    }

    pub(super) const fn union(self, other: Class) -> Class {
        Class(self.0 | other.0)
    }

    pub(super) const fn negated_if(self, is_negated: bool) -> Class {
        if is_negated { Class(!self.0) } else { self }
    }

    /// Adds the other case of each letter.
    pub(super) fn folded_if(self, ignores_case: bool) -> Class {
        let in_any_case = |c: &u8| self.contains(c.to_ascii_lowercase()) || self.contains(c.to_ascii_uppercase());
        if ignores_case { Class::of(in_any_case) } else { self }
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // There is no syntax for an empty class, so it gets a character that no topic name has.
        let mut bits = self.0.max(1);
        f.write_str("[")?;
        while bits != 0 {
            let first = bits.trailing_zeros();
            let end = first + (bits >> first).trailing_ones();
            write!(f, r"\x{first:02x}-\x{:02x}", end - 1)?;
            bits &= u128::MAX.checked_shl(end).unwrap_or(0);
        }
        f.write_str("]")
    }
}
