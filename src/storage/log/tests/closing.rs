use super::*;

#[test]
fn a_sync_of_the_file_system_covers_only_what_was_prepared_on_that_device() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let device = std::os::unix::fs::MetadataExt::dev(&dir.path().metadata().unwrap());
    append(&mut log, &batch(3, 10));
    let changes = log.prepare_close().unwrap().unwrap();
    append(&mut log, &batch(2, 10));
    log.file_system_synced(&changes, device + 1, NOW).unwrap();
    assert_eq!(log.recovery_point(), Offset(0));
    log.file_system_synced(&changes, device, NOW).unwrap();
    assert_eq!(log.recovery_point(), Offset(3));
    assert_eq!(log.close_clean(NOW).unwrap(), Offset(5));
    assert!(log.prepare_close().unwrap().is_none());
}
