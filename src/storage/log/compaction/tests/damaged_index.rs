//! A damaged transaction index makes neither the cleaner nor the uploader destroy committed records, and misleads no fetch.

use super::*;
use logbus_wire::batch::{BatchHeader, HEADER_LEN, compute_crc};

fn in_transaction(sequence: i32, key: u8, value: &[u8]) -> Vec<u8> {
    let producer_id = ProducerId(1);
    let producer_epoch = ProducerEpoch(0);
    let base_sequence = Sequence(sequence);
    let options =
        BuilderOptions { transactional: true, producer_id, producer_epoch, base_sequence, ..Default::default() };
    let mut builder = BatchBuilder::new(options);
    builder.append(&RecordToWrite { timestamp: NOW, key: Some(&[key]), value: Some(value), headers: &[] });
    builder.build().unwrap()
}

/// Commits a value of key 99 and aborts another. Returns the transaction index, which is that of a closed segment or, if
/// `is_late`, of the active one.
fn write_log(dir: &Path, is_late: bool) -> std::path::PathBuf {
    let mut log = open(dir, config());
    for batch in [in_transaction(0, 99, b"good"), marker(1, 0, true), in_transaction(1, 99, b"aborted")] {
        append(&mut log, &batch);
    }
    if is_late {
        log.roll_active(NOW).unwrap();
    }
    append(&mut log, &marker(1, 0, false));
    if !is_late {
        log.roll_active(NOW).unwrap();
        append(&mut log, &keyed(1, 0));
    }
    log.close_clean(NOW).unwrap();
    dir.join(format!("{:020}.txnindex", if is_late { 3 } else { 0 }))
}

#[test]
fn cleaner_keeps_the_committed_value_whatever_happens_to_the_transaction_index() {
    let flips = (0..crate::txn_index::ABORTED_TXN_LEN * 8).step_by(3).map(Some);
    for (bit, is_late) in flips.chain([None]).flat_map(|bit| [(bit, false), (bit, true)]) {
        let dir = tempfile::tempdir().unwrap();
        let index = write_log(dir.path(), is_late);
        let mut bytes = fs::read(&index).unwrap();
        match bit {
            Some(bit) => bytes[bit / 8] ^= 1 << (bit % 8),
            None => bytes.clear(),
        }
        fs::write(&index, bytes).unwrap();

        let (mut log, _) = reopen(dir.path(), config(), CLEAN);
        let compaction = log.compaction(&log.compactable(Offset::ZERO, log.end_offset(), 0, NOW).unwrap()).unwrap();
        let mut replace = |rewritten: Rewritten| log.replace(&rewritten, NOW);
        let result = compaction.run(&mut KeyOffsets::new(4_096), &RULES, NOW, &mut |_| true, &mut replace);
        assert!(matches!(result, Ok(Some(_)) | Err(LogError::Corrupt { .. })), "{result:?}");
        let first = fs::read(dir.path().join("00000000000000000000.log")).unwrap();
        assert!(first.windows(4).any(|bytes| bytes == b"good"), "bit {bit:?}, late: {is_late}");
    }
}

#[test]
fn a_segment_is_not_copied_with_an_index_that_lacks_an_abort() {
    let dir = tempfile::tempdir().unwrap();
    let index = write_log(dir.path(), false);
    let verify =
        || reopen(dir.path(), config(), CLEAN).0.segment_to_copy(Offset(0), Offset(4)).unwrap().unwrap().verify();
    verify().unwrap();
    fs::remove_file(index).unwrap();
    assert!(verify().unwrap_err().to_string().contains("does not match the abort at offset 3"));
}

/// Returns the aborted transactions that a fetch of the batch at `offset` is sent.
fn fetch_aborted(log: &mut Log, offset: Offset) -> Result<Vec<crate::AbortedTxn>, LogError> {
    let slice = log.read(offset, 1, log.end_offset(), true).unwrap().unwrap();
    if let Some(mut verification) = log.begin_abort_verification(offset, &slice) {
        while let Some(range) = log.next_abort_range(&mut verification)? {
            verification.scan(&range, log.dir())?;
        }
        assert!(log.begin_abort_verification(offset, &slice).is_none(), "a range is verified once");
    }
    log.aborted_transactions(offset, slice.upper_bound)
}

#[test]
fn a_fetch_gets_the_right_outcome_or_finds_the_damage_whatever_happens_to_the_transaction_index() {
    for is_late in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let index = write_log(dir.path(), is_late);
        let intact = fs::read(&index).unwrap();
        let flipped = (0..intact.len() * 8).map(|bit| {
            let mut bytes = intact.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        for bytes in flipped.chain([Vec::new(), intact.clone()]) {
            fs::write(&index, &bytes).unwrap();
            for (offset, is_aborted) in [(Offset(0), false), (Offset(2), true)] {
                let covers = |txn: &crate::AbortedTxn| txn.producer_id == ProducerId(1) && txn.first_offset <= offset;
                match fetch_aborted(&mut reopen(dir.path(), config(), CLEAN).0, offset) {
                    Ok(aborted) => assert_eq!(aborted.iter().any(covers), is_aborted, "{offset}: {bytes:?}"),
                    Err(error) => assert!(bytes != intact && Log::segment_damaged_by(&error).is_some(), "{error}"),
                }
            }
        }
    }
}

#[test]
fn records_that_a_producer_encoded_wrongly_are_not_damage_of_the_replica() {
    let dir = tempfile::tempdir().unwrap();
    let mut batch = keyed(1, 0);
    let mut header = BatchHeader::parse(&batch).unwrap();
    batch[HEADER_LEN] = 0x7e;
    header.crc = compute_crc(&batch);
    batch[..HEADER_LEN].copy_from_slice(&header.encode());
    let mut log = open(dir.path(), config());
    append(&mut log, &batch);
    log.roll_active(NOW).unwrap();

    let compaction = log.compaction(&log.compactable(Offset::ZERO, log.end_offset(), 0, NOW).unwrap()).unwrap();
    let compacted = compaction.run(&mut KeyOffsets::new(4_096), &RULES, NOW, &mut |_| true, &mut |_| Ok(true));
    for error in [compacted.unwrap_err(), log.offset_for_timestamp(TimestampMs(0)).unwrap_err()] {
        assert!(matches!(error, LogError::Corrupt { .. }) && Log::segment_damaged_by(&error).is_none(), "{error}");
    }
}
