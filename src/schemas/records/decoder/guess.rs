//! The format `auto`: recognizes framings by their first bytes, and checks the guesses that other data also fits.

use std::sync::atomic::Ordering::Relaxed;

use logbus_registry::SchemaId;

use super::LocalSchema;
use super::read::{Attempt, Failure, Outcome, Reader, failure, failure_of, labeled};
use crate::format::Base;
use crate::format::window::{self, Window};
use crate::framing::Frame;
use crate::framing::apicurio::ApicurioFrame;
use crate::framing::glue::GlueFrame;
use crate::json::is_binary;
use crate::schemas::{Budget, Known, Ownership, Schemas};
use crate::{Part, Source};

/// The framings that a topic's data has had, when it fitted a schema file in only one way.
const BARE: u8 = 1;
const FRAMED: u8 = 2;

const CHOOSE_LONG: &str = "name the format: long or confluent";

/// Returns whether data has the magic byte of Confluent's, Apicurio's or Glue's framing.
pub(crate) const fn starts_like_frame(data: &[u8]) -> bool {
    matches!(data, [0 | 3, ..])
}

impl Reader<'_> {
    pub fn guess(&mut self, source: &Source<'_>) -> Outcome {
        let outcome = match self.file(source.part) {
            Some(file) => self.guess_with_file(source, file).map(Some),
            None if self.decoder.is_raw => Ok(None),
            None => self.guess_framing(source),
        };
        let is_in_window = self.json.ends_with(window::OPENING.as_bytes());
        match outcome {
            Err(failure) if failure.is_mismatch && source.part == Part::Key && !is_in_window => {
                self.guess_window(source).unwrap_or(Err(failure)).map(Some)
            }
            outcome => outcome,
        }
    }

    /// Reads a key that does not fit its schema as a windowed one.
    fn guess_window(&mut self, source: &Source<'_>) -> Option<Attempt> {
        let fits = |window: &Window| window.split(source.data).is_some_and(|(_, bounds)| bounds.is_plausible());
        Window::ALL.into_iter().filter(fits).find_map(|window| match self.windowed(window, Base::Auto, source) {
            // Without the window, too few bytes were left for a frame.
            Ok(parsed) if parsed.format.is_some_and(|format| format.base == Base::Text) => {
                self.rewind(0);
                None
            }
            Err(failure) if failure.is_mismatch || failure.id.is_none() => None,
            attempt => Some(attempt),
        })
    }

    fn guess_framing(&mut self, source: &Source<'_>) -> Outcome {
        if let Some(frame) = Frame::find(source.data, source.confluent_id) {
            return self.guess_confluent(source, frame).map(Some);
        }
        if !starts_like_frame(source.data) && source.apicurio_id.is_none() {
            return Ok(None);
        }
        if let Some(frame) = GlueFrame::find(source.data) {
            return labeled(Base::Glue.alone(), self.glue(source, &frame)).map(Some);
        }
        match (&self.decoder.schemas, ApicurioFrame::find(source)) {
            (Some(schemas), Some(frame)) if is_binary(source.data) => self.guess_apicurio(source, schemas, &frame),
            _ => Ok(None),
        }
    }

    fn guess_confluent(&mut self, source: &Source<'_>, frame: Frame<'_>) -> Attempt {
        let part = source.part;
        let id = Some(frame.id);
        // Every long from 2^24 to 2^55 looks like a frame.
        let could_be_long = source.data.len() == 8 && source.confluent_id.is_none();
        let is_doubtful = could_be_long && part == Part::Key;
        let known = self.lookup(source, frame.id, if is_doubtful { Budget::Guesses } else { part.into() });
        let known = known.map_err(|failure| match &self.decoder.schemas {
            Some(schemas) if is_doubtful && !schemas.is_down() => {
                let reason =
                    format!("schema {} is not available, and its 8 bytes may be a number; {CHOOSE_LONG}", frame.id);
                failure_of("long key", id, reason)
            }
            _ => failure,
        })?;
        let start = self.json.len();
        let parsed = self.frame(part, &known.schema, None, frame)?;
        let is_confirmed = &known.is_confirmed[part as usize];
        if is_confirmed.load(Relaxed) {
            return Ok(parsed);
        }
        if !could_be_long {
            is_confirmed.store(true, Relaxed);
            return Ok(parsed);
        }
        self.check_not_long(source, &known, frame.id).inspect_err(|_| self.rewind(start)).map(|()| parsed)
    }

    /// Checks 8 bytes that fit a schema against that schema's subjects.
    fn check_not_long(&self, source: &Source<'_>, known: &Known, id: SchemaId) -> Attempt<()> {
        let (Some(schemas), SchemaId::Id(number), false) = (&self.decoder.schemas, id, source.is_dead_letter) else {
            return Ok(());
        };
        let part = source.part;
        match schemas.ownership(known, (source.topic, part), number).map_err(|reason| failure(Some(id), reason))? {
            Ownership::Own => Ok(()),
            Ownership::Possible => {
                self.decoder.note(part, "possibly long", || {
                    let part = part.name();
                    let topic = source.topic;
                    format!("a {part} of {topic} was decoded with schema {id}, but its 8 bytes may be a number; {CHOOSE_LONG}")
                });
                Ok(())
            }
            Ownership::Foreign(subject) => Err(failure(
                Some(id),
                format!(
                    "it is ambiguous: its 8 bytes may be a number, and the schema belongs to {subject}; {CHOOSE_LONG}"
                ),
            )),
        }
    }

    /// Small numbers and their windows start like Apicurio's frames, and its IDs need not be those of Confluent's API.
    /// So only a schema of this topic counts.
    fn guess_apicurio(&mut self, source: &Source<'_>, schemas: &Schemas, frame: &ApicurioFrame<'_>) -> Outcome {
        let id = SchemaId::Id(frame.id);
        let part = source.part;
        let is_own = self.lookup(source, id, Budget::Guesses).and_then(|known| {
            let ownership = schemas.ownership(&known, (source.topic, part), frame.id);
            Ok(matches!(ownership.map_err(|reason| failure(Some(id), reason))?, Ownership::Own))
        });
        let attempt = match is_own {
            Ok(is_own) if is_own || source.is_dead_letter => self.apicurio(source, frame),
            Ok(_) => {
                self.decoder.note(part, "possibly Apicurio", || {
                    let part = part.name();
                    let topic = source.topic;
                    format!("a {part} of {topic} may have schema {id} of another topic; to decode it, name the format apicurio")
                });
                return Ok(None);
            }
            Err(failure) if schemas.is_down() => Err(failure),
            Err(_) => return Ok(None),
        };
        labeled(Base::Apicurio.alone(), attempt).map(Some)
    }

    fn guess_with_file(&mut self, source: &Source<'_>, file: &LocalSchema) -> Attempt {
        let is_raw = self.decoder.is_raw;
        let attempt = match Frame::find(source.data, source.confluent_id).filter(|_| !is_raw) {
            Some(frame) => self.framed_or_bare(source, file, frame),
            None => self.bare_payload(source, file).inspect(|_| self.saw(source.part, BARE)),
        };
        attempt.or_else(|failure| match (ApicurioFrame::find(source), GlueFrame::find(source.data)) {
            _ if is_raw || !failure.is_mismatch => Err(failure),
            (_, Some(frame)) => labeled(Base::Glue.alone(), self.glue(source, &frame)),
            (Some(frame), _) => labeled(Base::Apicurio.alone(), self.apicurio(source, &frame)).map_err(|_| failure),
            _ => Err(failure),
        })
    }

    fn bare_payload(&mut self, source: &Source<'_>, file: &LocalSchema) -> Attempt {
        self.payload(source.part, &file.schema, None, source.data, file.message.as_deref().unwrap_or(&[0]))
    }

    /// Reads data that starts like a frame, as bare Avro also can. The topic's earlier records settle a tie.
    fn framed_or_bare(&mut self, source: &Source<'_>, file: &LocalSchema, frame: Frame<'_>) -> Attempt {
        let part = source.part;
        let start = self.json.len();
        let seen = self.topic.framings[part as usize].load(Relaxed);
        if seen == FRAMED || source.confluent_id.is_some() {
            return self.confluent(source, frame).or_else(|failure| {
                self.bare_payload(source, file).inspect(|_| self.saw(part, BARE)).map_err(|_| failure)
            });
        }
        let bare = match self.bare_payload(source, file) {
            Ok(parsed) if seen == BARE => return Ok(parsed),
            Ok(parsed) => parsed,
            Err(_) => return self.confluent(source, frame).inspect(|_| self.saw(part, FRAMED)),
        };
        if self.confluent(source, frame).is_err() {
            self.saw(part, BARE);
            return Ok(bare);
        }
        self.rewind(start);
        Err(ambiguous_framing())
    }

    fn saw(&self, part: Part, framing: u8) {
        let seen = &self.topic.framings[part as usize];
        // A write for each record would make the threads of a search contend.
        if seen.load(Relaxed) & framing == 0 {
            seen.fetch_or(framing, Relaxed);
        }
    }
}

fn ambiguous_framing() -> Box<Failure> {
    failure(
        None,
        "it is ambiguous: it fits the schema with and without a schema ID; name the format: avro or confluent",
    )
}
