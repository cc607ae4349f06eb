//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod links {
    #[deprecated(note = "use `inspect`")]
    pub fn look(
        folder: &std::path::Path,
        names: &[String],
        program: &std::path::Path,
    ) -> std::io::Result<Vec<crate::links::Link>> {
        crate::links::inspect(folder, names, program)
    }
}
