//! The frames that data files and streams consist of: a length, a CRC-32C, and a body that starts with its type.

use std::io::{self, IoSlice, Read, Write};

use bytes::{Buf as _, Bytes};
use crc_fast::{CrcAlgorithm, Digest};

use super::manifest::{DataFile, FORMAT, unsupported_format};
use super::{damaged, io_error};
use crate::fetch::Batch;
use logbus_client::At;
use logbus_ops::{OpsError, Result};
use logbus_wire::batch::batches;

/// The first bytes of a data file or stream. The format version follows as 16 bits.
const MAGIC: &[u8; 14] = b"logbus-backup\n";
const FILE_HEADER_BYTES: usize = MAGIC.len() + 2;
const FRAME_HEADER_BYTES: usize = 8;
/// Maximum size of a body. It limits the memory that a damaged length can claim.
const MAX_BODY_BYTES: usize = 512 << 20;

/// The start of a frame of records, up to the end of the longest topic name.
const MAX_PREFIX_BYTES: usize = FRAME_HEADER_BYTES + 3 + 249;
const SEARCH_BYTES: usize = 64 << 10;

const RECORDS: u8 = 1;
const MANIFEST: u8 = 2;

/// Consecutive batches of one partition.
#[derive(Debug)]
pub(super) struct Records {
    pub(super) at: At,
    pub(super) batches: Vec<Batch>,
}

/// A decoded frame.
pub(super) enum Frame {
    Records(Records),
    /// The manifest's JSON, which ends a stream.
    Manifest(Bytes),
}

pub(super) fn crc32c(parts: &[&[u8]]) -> u32 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize() as u32
}

impl DataFile {
    fn empty() -> DataFile {
        DataFile { bytes: FILE_HEADER_BYTES as u64, checksum: 0 }
    }

    /// Accounts for a frame of records. Chaining the checksums detects frames that are missing, swapped or foreign.
    fn add_frame(&mut self, body_bytes: usize, crc: u32) {
        self.bytes += (FRAME_HEADER_BYTES + body_bytes) as u64;
        self.checksum = crc32c(&[&self.checksum.to_be_bytes(), &crc.to_be_bytes()]);
    }
}

/// Starts a data file or stream, and returns its entry for the manifest.
pub(super) fn write_header(out: &mut dyn Write) -> io::Result<DataFile> {
    out.write_all(&[&MAGIC[..], &FORMAT.to_be_bytes()].concat())?;
    Ok(DataFile::empty())
}

/// Writes a frame of records without copying the batches, and adds it to `file`.
pub(super) fn write_records(out: &mut dyn Write, file: &mut DataFile, records: &Records) -> io::Result<()> {
    let (topic, partition) = &records.at;
    let prefix = [&[RECORDS][..], &(topic.len() as u16).to_be_bytes(), topic.as_bytes(), &partition.to_be_bytes()];
    let parts: Vec<&[u8]> = prefix.into_iter().chain(records.batches.iter().map(|batch| &batch.bytes[..])).collect();
    let (length, crc) = write_frame(out, &parts)?;
    file.add_frame(length, crc);
    Ok(())
}

pub(super) fn write_manifest(out: &mut dyn Write, json: &str) -> io::Result<()> {
    write_frame(out, &[&[MANIFEST], json.as_bytes()]).map(drop)
}

fn write_frame(out: &mut dyn Write, body: &[&[u8]]) -> io::Result<(usize, u32)> {
    let length = body.iter().map(|part| part.len()).sum::<usize>();
    let crc = crc32c(body);
    if length > MAX_BODY_BYTES {
        return Err(io::Error::other(format!("a frame of {length} bytes exceeds the format's limit")));
    }
    let header = [(length as u32).to_be_bytes(), crc.to_be_bytes()].concat();
    let mut slices: Vec<IoSlice<'_>> = [&header[..]].iter().chain(body).map(|part| IoSlice::new(part)).collect();
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match out.write_vectored(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => IoSlice::advance_slices(&mut rest, written),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok((length, crc))
}

/// Reads and verifies the frames of one data file or stream.
pub(super) struct FrameReader<'a> {
    name: String,
    input: Box<dyn Read + 'a>,
    /// Bytes that were taken from the input and put back. The last entry is read first.
    unread: Vec<Bytes>,
    /// The position of the next byte.
    pub(super) position: u64,
    /// Whether a read has failed, after which the position of the input is unknown.
    has_failed: bool,
    /// The size and checksum of the record frames so far.
    pub(super) seen: DataFile,
}

impl<'a> FrameReader<'a> {
    pub(super) fn new(name: String, input: Box<dyn Read + 'a>) -> FrameReader<'a> {
        FrameReader { name, input, unread: Vec::new(), position: 0, has_failed: false, seen: DataFile::empty() }
    }

    /// Reads the header. Returns `false` if the input does not start like a backup.
    pub(super) fn read_header(&mut self) -> Result<bool> {
        let header = self.read_up_to(FILE_HEADER_BYTES)?;
        let Some(&[high, low]) = header.strip_prefix(MAGIC) else { return Ok(false) };
        match u16::from_be_bytes([high, low]) {
            FORMAT => Ok(true),
            other => Err(unsupported_format(&self.name, other.into())),
        }
    }

    /// Returns the next frame, or `None` at the end of the input. Of a bad frame, only the first byte is consumed,
    /// because its length may be wrong.
    pub(super) fn next(&mut self) -> Result<Option<Frame>> {
        let start = self.position;
        let header = self.read_up_to(FRAME_HEADER_BYTES)?;
        if header.is_empty() {
            return Ok(None);
        }
        let mut fields = &header[..];
        let mut body = Bytes::new();
        let frame = match (fields.try_get_u32().map(|length| length as usize), fields.try_get_u32()) {
            (Ok(length @ 1..=MAX_BODY_BYTES), Ok(crc)) => {
                body = self.read_up_to(length)?;
                self.decode(body.clone(), length, crc)
            }
            (Ok(_), Ok(_)) => Err("has an invalid length"),
            _ => Err("is truncated"),
        };
        frame.map(Some).map_err(|problem| {
            self.put_back(&[&header[1..], &body]);
            self.damaged(&format!("the frame at byte {start} {problem}"))
        })
    }

    fn decode(&mut self, mut body: Bytes, length: usize, crc: u32) -> Result<Frame, &'static str> {
        if body.len() < length {
            return Err("is truncated");
        }
        if crc32c(&[&body]) != crc {
            return Err("does not match its checksum");
        }
        match body.get_u8() {
            MANIFEST => Ok(Frame::Manifest(body)),
            RECORDS => {
                let records = decode_records(body).ok_or("is malformed")?;
                self.seen.add_frame(length, crc);
                Ok(Frame::Records(records))
            }
            _ => Err("has an unknown type"),
        }
    }

    /// Advances to the next bytes that start like a frame of one of the topics. Returns `false` if none can be read.
    pub(super) fn find_frame(&mut self, is_topic: &dyn Fn(&str) -> bool) -> Result<bool> {
        while !self.has_failed {
            let window = match self.read_up_to(SEARCH_BYTES + MAX_PREFIX_BYTES) {
                Ok(window) => window,
                Err(error @ OpsError::StoreOutage(_)) => return Err(error),
                Err(_) => break,
            };
            let searched = window.len().min(SEARCH_BYTES);
            let found = (0..searched).find(|&at| topic_of_frame(&window[at..]).is_some_and(is_topic));
            self.put_back(&[&window[found.unwrap_or(searched)..]]);
            if found.is_some() || window.is_empty() {
                return Ok(found.is_some());
            }
        }
        Ok(false)
    }

    pub(super) fn is_at_end(&mut self) -> Result<bool> {
        Ok(self.read_up_to(1)?.is_empty())
    }

    pub(super) fn damaged(&self, problem: &str) -> OpsError {
        damaged(&self.name, problem)
    }

    fn put_back(&mut self, parts: &[&[u8]]) {
        let bytes = parts.concat();
        self.position -= bytes.len() as u64;
        if !bytes.is_empty() {
            self.unread.push(bytes.into());
        }
    }

    fn read_up_to(&mut self, length: usize) -> Result<Bytes> {
        // The length is not verified yet, so a large buffer grows only as bytes arrive.
        let mut bytes = Vec::with_capacity(length.min(2 << 20));
        while bytes.len() < length
            && let Some(mut next) = self.unread.pop()
        {
            bytes.extend_from_slice(&next.split_to(next.len().min(length - bytes.len())));
            self.unread.extend((!next.is_empty()).then_some(next));
        }
        let read = (&mut self.input).take((length - bytes.len()) as u64).read_to_end(&mut bytes);
        self.has_failed |= read.is_err();
        read.map_err(|e| io_error("read", &self.name, &e))?;
        self.position += bytes.len() as u64;
        Ok(bytes.into())
    }
}

/// Returns the topic name, if the bytes start like a frame of records.
fn topic_of_frame(bytes: &[u8]) -> Option<&str> {
    let [RECORDS, 0, length, name @ ..] = bytes.get(FRAME_HEADER_BYTES..)? else { return None };
    std::str::from_utf8(name.get(..usize::from(*length))?).ok()
}

fn decode_records(mut body: Bytes) -> Option<Records> {
    let length = usize::from(body.try_get_u16().ok()?);
    let topic = std::str::from_utf8(body.get(..length)?).ok()?.to_owned();
    body.advance(length);
    let at = (topic, body.try_get_i32().ok()?);
    let found =
        batches(&body).map(|batch| batch.ok().map(|(header, raw)| Batch { header, bytes: body.slice_ref(raw) }));
    Some(Records { at, batches: found.collect::<Option<_>>()? })
}
