//! Logs as etcd writes them.

use super::EtcdLog;

/// Records of etcd's log: the kind, and the data.
fn etcd_log(records: &[(u64, Vec<u8>)]) -> Vec<u8> {
    let (mut file, mut checksum) = (Vec::new(), 0);
    for (kind, data) in records {
        checksum = crc32c::crc32c_append(checksum, data);
        let mut record = vec![8, *kind as u8, 16];
        prost::encoding::encode_varint(u64::from(checksum), &mut record);
        record.push(26);
        prost::encoding::encode_varint(data.len() as u64, &mut record);
        record.extend(data);
        let zeros = (8 - record.len() % 8) % 8;
        let mark = if zeros == 0 { 0 } else { 0x80 | zeros as u64 };
        file.extend((mark << 56 | record.len() as u64).to_le_bytes());
        record.resize(record.len() + zeros, 0);
        file.extend(record);
    }
    file.extend([0; 64]);
    file
}

#[test]
fn entries_that_the_database_lacks_are_found() {
    let request = |field: u32| {
        let mut request = vec![8, 1];
        prost::encoding::encode_key(field, prost::encoding::WireType::LengthDelimited, &mut request);
        request.push(0);
        request
    };
    let entry = |index: u8, field: u32| {
        let request = request(field);
        (2, [&[8, 0, 16, 1, 24, index, 34, request.len() as u8][..], &request].concat())
    };
    let (put, login) = (4, 1012);
    let missing = |applied, records: &[(u64, Vec<u8>)]| -> Vec<u64> {
        let mut log = EtcdLog::new(applied);
        log.read_file(&etcd_log(records), false).expect("valid");
        log.into_entries().iter().map(|entry| entry.index).filter(|index| *index > applied).collect()
    };
    let state = (3, vec![8, 1]);
    let log = [entry(4, put), state, entry(5, put), entry(6, login), entry(7, put)];
    assert_eq!([3, 5, 7].map(|applied| missing(applied, &log)), [vec![4, 5, 6, 7], vec![6, 7], vec![]]);
    // A new leader replaces entries.
    assert_eq!(missing(4, &[entry(5, put), entry(6, put), entry(5, login)]), [5]);
    let mut damaged = etcd_log(&log);
    damaged[60] ^= 1;
    assert!(EtcdLog::new(0).read_file(&damaged, false).is_err());
}
